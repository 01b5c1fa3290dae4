# Replication over three links of 300 Mbit/s, each beside one TCP stream with BBR and the simulator's
# prediction. About three minutes. Needs root.

scenario "wan" "20 ms, 0.5% loss" {
  bytes       = "500MB"
  rtt         = "20ms"
  loss        = "0.5%"
  caches-only = true
}

scenario "wan" "160 ms, 0.1% loss" {
  bytes       = "700MB"
  caches-only = true
}

scenario "wan" "300 ms, 0.1% loss" {
  bytes       = "900MB"
  rtt         = "300ms"
  caches-only = true
}
