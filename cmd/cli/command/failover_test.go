package command

import "testing"

func TestWebhookURLHasOneAddress(t *testing.T) {
	for _, list := range []string{"https://a:7470/", "https://a:7470,https://b:7470", "https://localhost:7470,https://a:7470"} {
		if got := AddrForOthers(list); got != "https://a:7470" {
			t.Errorf("%s: got %s", list, got)
		}
	}
}
