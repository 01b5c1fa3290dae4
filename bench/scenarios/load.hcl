# A small load test with broken nodes. Disk and network faults need root.

scenario "load" {
  regions     = 2
  machines    = 12
  apps        = 16
  deployments = 100
  broken      = "5%"
}
