# The app of docs/production.md.
app "shop" {
  source {
    # *** stands for the token that `starling app apply --git-credentials` has stored.
    git = "https://***@git.example/shop.git"
  }

  build {
    command = ["/usr/bin/python3", "-m", "compileall", "-f", "-q", "."]
  }

  deploy {
    secrets = ["DATABASE_URL"]

    process "web" {
      run    = ["/usr/bin/gunicorn", "--bind", "127.0.0.1:$PORT", "web:app"]
      hosts  = ["shop.example"]
      switch = "proxy"
      health {
        http = "http://127.0.0.1:$PORT/healthz"
      }
    }

    process "worker" {
      run = ["/usr/bin/python3", "-u", "worker.py"]
    }

    hooks {
      deployment {
        pre = ["/usr/bin/python3", "migrate.py"]
      }
    }
  }
}
