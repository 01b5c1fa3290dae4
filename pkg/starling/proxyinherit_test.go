package starling

import "testing"

func TestInheritedProxyTakesItsProtocolFromTheProcess(t *testing.T) {
	for health, valid := range map[*Health]bool{{HTTP: "http://127.0.0.1:$PORT/"}: true, {TCP: "127.0.0.1:$PORT"}: false} {
		app := App{Name: "web", Deploy: DeploySpec{
			Switch: SwitchProxy, Proxy: &Proxy{BufferRequests: true},
			Processes: map[string]Process{"web": {Run: []string{"./web"}, Port: 8080, Health: health}},
		}}
		app.SetDefaults()
		if err := app.Validate(); (err == nil) != valid {
			t.Errorf("%+v: %v", health, err)
		}
	}
}
