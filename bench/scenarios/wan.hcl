# Replication over three long links, each beside one TCP stream with BBR. About five minutes. Needs root.

scenario "wan" "160 ms, 0.1% loss" {
  bytes = "1GB"
}

scenario "wan" "300 ms, 0.01% loss" {
  bytes = "1GB"
  rtt   = "300ms"
  loss  = "0.01%"
}

scenario "wan" "20 ms, 0.5% loss" {
  bytes = "1GB"
  rtt   = "20ms"
  loss  = "0.5%"
}
