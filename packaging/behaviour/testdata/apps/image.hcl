app "image" {
  deploy {
    container {}
    port = 8080
    env  = { APP_SETTING = "1" }
    health {
      exec          = ["sh", "report-once.sh", "check"]
      interval      = "1s"
      timeout       = "1m"
      healthy_after = "1ms"
      deadline      = "3m"
    }
    hooks {
      pre = ["sh", "report-once.sh", "machine-hook"]
      deployment { pre = ["sh", "/app/report.sh", "worker-hook"] }
    }
  }
}
