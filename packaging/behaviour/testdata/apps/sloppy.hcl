app "sloppy" {
  deploy {
    run    = ["/usr/bin/python3", "-S", "server.py"]
    switch = "proxy"
    port   = 8080
    health {
      http          = "http://127.0.0.1:$PORT/health"
      interval      = "500ms"
      timeout       = "3s"
      healthy_after = "1ms"
      deadline      = "3m"
    }
    strategy {
      traffic {
        patience = "1s"
        warm_up  = "0s"
      }
    }
  }
}
