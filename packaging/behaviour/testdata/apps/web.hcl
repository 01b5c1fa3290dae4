app "web" {
  labels = { team = "shop" }
  deploy {
    run     = ["sh", "-c", "cat VERSION; exec sleep infinity"]
    switch  = "stop-first"
    port    = 8080
    env     = { COLOUR = "red" }
    secrets = ["PASSWORD"]
    health {
      exec          = ["true"]
      interval      = "500ms"
      timeout       = "1m"
      healthy_after = "1ms"
      deadline      = "3m"
    }
  }
}
