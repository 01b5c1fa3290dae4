# One folder of a monorepo. Its release fails on machines unless TOKEN is right and the database is up.
app "shop" {
  source {
    git    = "/run/scenario/repository"
    branch = "main"
    paths  = ["shop"]
  }
  build {
    command = ["true"]
    output  = "shop"
  }
  deploy {
    secrets = ["TOKEN"]
    hooks { pre = ["sh", "-c", "printenv TOKEN | grep -q right && test ! -e /run/scenario/shared/database-down"] }
  }
}
