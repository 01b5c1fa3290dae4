app "built" {
  source { git = "/run/scenario/repository" }
  build {
    command = ["sh", "build.sh"]
    output  = "out"
    env     = { BUILD_SETTING = "1" }
    secrets = ["BUILD_TOKEN"]
  }
  deploy {
    run          = ["sh", "-c", "sh report-once.sh app && exec sleep infinity"]
    port         = 8080
    ports        = { admin = 8081 }
    env          = { EXPANDED = "$STARLING_APP", LITERAL = "$$5" }
    secrets      = ["PASSWORD"]
    secret_files = ["tls.key"]
    health {
      exec          = ["sh", "report-once.sh", "check"]
      interval      = "500ms"
      timeout       = "1m"
      healthy_after = "1ms"
      deadline      = "3m"
    }
    hooks {
      pre  = ["sh", "report-once.sh", "machine-pre", "$PORT", "$$PORT", "two words"]
      post = ["sh", "report-once.sh", "machine-post"]
      region {
        pre     = ["sh", "report.sh", "region-pre", "$STARLING_REGION"]
        env     = { HOOK_SETTING = "1" }
        secrets = ["PASSWORD"]
      }
      deployment { post = ["sh", "report.sh", "deployment-post"] }
    }
  }
}
