app "gated" {
  deploy {
    run    = ["sleep", "infinity"]
    switch = "stop-first"
    hooks {
      pre     = ["sh", "gate.sh"]
      timeout = "10m"
    }
    health {
      exec          = ["true"]
      interval      = "500ms"
      timeout       = "1m"
      healthy_after = "1ms"
      deadline      = "3m"
    }
  }
}
