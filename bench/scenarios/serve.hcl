# Requests to an app beside the same program without Starling, and while its releases are switched.
# About three minutes. Without a switch setting, releases share their port only where the agents run as root.

scenario "serve" "20 switches" {
  clients  = 8
  switches = 20
}

scenario "serve" "20 switches behind the proxy" {
  clients  = 8
  switches = 20
  switch   = "proxy"
}
