# A short soak, as root. It checks every outcome, but ends too early to judge growth.

scenario "soak" {
  deployments = 50
  apps        = 5
  judge       = false
}
