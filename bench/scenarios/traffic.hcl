# Traffic analysis on simulated rollouts: internal/rollout/traffic/README.md.

scenario "traffic" {
  rollouts = 2000
}
