# Prometheus for one region, with metrics { listen = "IP:7474" } in every agent file.
# Rules and dashboard need a job whose name begins with "starling", and the label region.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: starling
    static_configs:
      - targets: ["10.0.0.2:7474", "10.0.0.3:7474", "10.0.0.4:7474"] # servers, caches, workers
        labels:
          region: us-east

  # Optional. One that is down is left to StarlingMachinesAbsent, which is one alert for all.
  - job_name: starling-machines
    static_configs:
      - targets: ["10.0.1.2:7474"]
        labels:
          region: us-east
