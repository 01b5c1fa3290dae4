# What Starling is designed for: starling-bench run bench/scenarios/mission.hcl --html mission.html
# The answer lists all other assumptions. The README's simulated figures come from this file.

scenario "capacity" {
  machines     = 100000
  regions      = 10
  deployments  = 5000
  busiest-hour = 500
  artifact     = "10GB"
  change       = "10%"
  build        = "4m"
  rate         = 1000  # Mbit/s of a machine
  wan-rate     = 10000 # Mbit/s of a region
}
