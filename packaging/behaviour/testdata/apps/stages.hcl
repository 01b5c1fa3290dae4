app "stages" {
  deploy { run = ["sleep", "infinity"] }
  environment "test" {}
  environment "live" { promote_from = "test" }
}
