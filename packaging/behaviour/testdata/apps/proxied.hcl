app "proxied" {
  deploy {
    run    = ["/usr/bin/python3", "-S", "echo.py"]
    switch = "proxy"
    port   = 8080
    health {
      http          = "http://127.0.0.1:$PORT/health"
      interval      = "500ms"
      timeout       = "1m"
      healthy_after = "1ms"
      deadline      = "3m"
    }
  }
}
