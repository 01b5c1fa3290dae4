app "NAME" {
  deploy {
    run    = ["/usr/bin/python3", "-S", "server.py"]
    switch = "proxy"
    port   = 8080
    health {
      http          = "http://127.0.0.1:$PORT/ping"
      interval      = "1s"
      timeout       = "1m"
      healthy_after = "1ms"
      deadline      = "3m"
    }
    strategy {
      # traffic
    }
  }
}
