# 10 GB to 100,000 machines in ten regions, simulated with packet loss, a shared home uplink and CPU limits.
# About three minutes of one core. Without `sample` and `slowest-region`, all 80 cells run, which takes hours.

scenario "sim" "300 Mbit/s" {
  bytes          = "10GB"
  machines       = 100000
  regions        = 10
  wan-rate       = 300
  uplink         = 300
  wan-loss       = "0.1%"
  cpu-per-gb     = 14
  sample         = 1
  slowest-region = true
  duration       = "4h"
}

scenario "sim" "2000 Mbit/s" {
  bytes          = "10GB"
  machines       = 100000
  regions        = 10
  wan-rate       = 2000
  uplink         = 2000
  wan-loss       = "0.1%"
  cpu-per-gb     = 14
  sample         = 1
  slowest-region = true
  duration       = "4h"
}
