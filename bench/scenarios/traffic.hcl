# Traffic analysis on simulated rollouts: internal/traffic/README.md.

scenario "traffic" {
  rollouts = 2000
}
