app "checked" {
  deploy {
    run    = ["sleep", "infinity"]
    switch = "stop-first"
    hooks { pre = ["grep", "-qv", "bad-hook", "VERSION"] }
    health {
      exec          = ["grep", "-qv", "bad-check", "VERSION"]
      interval      = "500ms"
      timeout       = "1m"
      healthy_after = "1ms"
      deadline      = "3m"
    }
  }
}
