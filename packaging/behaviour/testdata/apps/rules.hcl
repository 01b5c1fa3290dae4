rule "shop" {
  groups = ["shop"]
  acts   = ["deploy"]
  apps   = ["web"]
}
