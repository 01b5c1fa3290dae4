package appfile

import (
	"slices"
	"testing"
)

func TestAppFileNamesSecrets(t *testing.T) {
	apps, err := Parse("app.hcl", []byte(`
app "hello" {
  source { git = "https://git.example/hello.git" }
  build {
    command = ["npm", "ci"]
    secrets = ["NPM_TOKEN"]
  }
  deploy {
    secrets      = ["DB_PASSWORD"]
    secret_files = ["tls.key"]
    env          = { DB_URL = "postgres://app:$DB_PASSWORD@db/app" }
    hooks {
      deployment {
        pre     = ["./migrate"]
        secrets = ["MIGRATOR"]
      }
    }
  }
}`))
	if err != nil || len(apps) != 1 {
		t.Fatal(err)
	}
	if d := &apps[0].Deploy; !slices.Equal(d.SecretNames(), []string{"DB_PASSWORD", "tls.key"}) || !slices.Equal(apps[0].WorkerSecretNames(), []string{"MIGRATOR", "NPM_TOKEN"}) {
		t.Errorf("%v, %v", d.SecretNames(), apps[0].WorkerSecretNames())
	}
}
