# 10 GB and a small update to 100,000 machines in ten regions, simulated with packet loss, a shared home uplink and CPU limits.
# `make bench` writes its measurements into cpu-per-gb and unpack: see docs/contributing/benchmarks.md.
# About five minutes of one core. Without `sample` and `slowest-region`, all 80 cells run, which takes hours.

scenario "sim" "300 Mbit/s" {
  bytes          = "10GB"
  machines       = 100000
  regions        = 10
  wan-rate       = 300
  uplink         = 300
  wan-loss       = "0.1%"
  cpu-per-gb     = 8.2
  startup        = true
  unpack         = "65s"
  waves          = 3
  wave-report    = "300ms"
  sample         = 1
  slowest-region = true
  duration       = "4h"
}

scenario "sim" "300 Mbit/s, 1% broken" {
  bytes          = "10GB"
  machines       = 100000
  broken         = "1%"
  regions        = 10
  wan-rate       = 300
  uplink         = 300
  wan-loss       = "0.1%"
  cpu-per-gb     = 8.2
  startup        = true
  unpack         = "65s"
  waves          = 3
  wave-report    = "300ms"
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
  cpu-per-gb     = 8.2
  startup        = true
  unpack         = "65s"
  waves          = 3
  wave-report    = "300ms"
  sample         = 1
  slowest-region = true
  duration       = "4h"
}

scenario "sim" "small update" {
  bytes          = "15kB"
  machines       = 100000
  regions        = 10
  wan-rate       = 300
  uplink         = 300
  wan-loss       = "0.1%"
  cpu-per-gb     = 8.2
  startup        = true
  unpack         = "3083ms"
  waves          = 3
  wave-report    = "300ms"
  sample         = 1
  slowest-region = true
  duration       = "4h"
}
