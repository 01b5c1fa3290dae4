# Traffic analysis on simulated rollouts: docs/traffic-analysis.md.

scenario "traffic" {
  rollouts = 2000
}
