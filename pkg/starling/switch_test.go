package starling

import (
	"strings"
	"testing"
)

func switchApp(edit func(*DeploySpec)) *App {
	a := &App{Name: "web", Deploy: DeploySpec{Run: []string{"./web"}, Health: &Health{HTTP: "http://127.0.0.1:$PORT/"}}}
	edit(&a.Deploy)
	a.SetDefaults()
	return a
}

func TestSwitchPlan(t *testing.T) {
	exec := func(argv ...string) *Health { return &Health{Exec: argv} }
	for _, c := range []struct {
		edit    func(*DeploySpec)
		method  SwitchMethod
		overlap bool
		reason  string
	}{
		{func(*DeploySpec) {}, SwitchSharedPort, true, "HTTP service"},
		{func(d *DeploySpec) { d.Health = nil }, SwitchStopFirst, false, "no HTTP health check"},
		{func(d *DeploySpec) { d.Health = &Health{TCP: ":$PORT"} }, SwitchStopFirst, false, "no HTTP health check"},
		{func(d *DeploySpec) { d.Alone = true }, SwitchStopFirst, false, "alone"},
		{func(d *DeploySpec) { d.Switch = SwitchStopFirst }, SwitchStopFirst, false, "stop-first"},
		{func(d *DeploySpec) { d.Run = []string{"$STARLING_APP_DIR/current/web"} }, SwitchStopFirst, false, "current"},
		{func(d *DeploySpec) { d.Run, d.SystemdUnit = nil, "web.service" }, SwitchStopFirst, false, "systemd"},
		{func(d *DeploySpec) { d.ListenFDs = true }, SwitchSockets, true, "listen_fds"},
		{func(d *DeploySpec) { d.Switch, d.Health = SwitchSockets, exec("curl", ":$PORT") }, SwitchSockets, false, "cannot be directed"},
		{func(d *DeploySpec) { d.Switch, d.Health = SwitchProxy, exec("curl", ":$PORT") }, SwitchProxy, true, "proxy"},
		{func(d *DeploySpec) { d.Switch, d.Health = SwitchProxy, exec("./check") }, SwitchProxy, false, "cannot be directed"},
		{func(d *DeploySpec) { d.Switch, d.Alone = SwitchProxy, true }, SwitchProxy, false, "alone"},
	} {
		a := switchApp(c.edit)
		got := a.Deploy.SwitchPlans()[0]
		if err := a.Validate(); err != nil || got.Method != c.method || got.Overlap != c.overlap || !strings.Contains(got.Reason, c.reason) || got.Connections == "" {
			t.Errorf("got %+v (%v), want %s, %t, %q", got, err, c.method, c.overlap, c.reason)
		}
	}
}

func TestSwitchSettingsAreValidated(t *testing.T) {
	for want, edit := range map[string]func(*DeploySpec){
		"deploy.switch":               func(d *DeploySpec) { d.Switch = SwitchSharedPort },
		"deploy.stop_scope":           func(d *DeploySpec) { d.StopScope = "group" },
		"deploy.listen_fds":           func(d *DeploySpec) { d.Switch, d.ListenFDs = SwitchProxy, true },
		"deploy.proxy:":               func(d *DeploySpec) { d.Proxy = &Proxy{} },
		"deploy.proxy.protocol":       func(d *DeploySpec) { d.Switch, d.Proxy = SwitchProxy, &Proxy{Protocol: "udp"} },
		"deploy.proxy.proxy_protocol": func(d *DeploySpec) { d.Switch, d.Proxy = SwitchProxy, &Proxy{Protocol: ProxyHTTP, ProxyProtocol: true} },
		"needs switch":                func(d *DeploySpec) { d.ListenAddress = "127.0.0.1" },
		"not an IP address":           func(d *DeploySpec) { d.Switch, d.ListenAddress = SwitchSockets, "localhost" },
		"write $PORT":                 func(d *DeploySpec) { d.Switch, d.Health.HTTP = SwitchProxy, "http://127.0.0.1:8080/?p=$PORT" },
		"deploy.env.PORT":             func(d *DeploySpec) { d.Switch, d.Env = SwitchProxy, map[string]string{"PORT": "80"} },
		"one line":                    func(d *DeploySpec) { d.Health.Headers = map[string]string{"A": "b\r\nC: d"} },
		"not a header name":           func(d *DeploySpec) { d.Health.Headers = map[string]string{"Host:": "a"} },
		"restart_after":               func(d *DeploySpec) { d.Health.RestartAfter = -1 },
	} {
		if err := switchApp(edit).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestProcessesInheritTheProxyOnlyIfTheyServe(t *testing.T) {
	a := switchApp(func(d *DeploySpec) {
		d.Processes = map[string]Process{"web": {Run: d.Run, Health: d.Health, Port: 80, Count: 2}, "worker": {Run: d.Run}}
		d.Run, d.Health, d.Switch, d.ListenAddress, d.Proxy = nil, nil, SwitchProxy, "::1", &Proxy{}
	})
	if err := a.Validate(); err != nil {
		t.Fatal(err)
	}
	parts := a.Deploy.Parts()
	if second := parts[1].Deploy; second.Switch != SwitchProxy || second.Port != 80 || second.ProxyProtocolOf("").Protocol != ProxyHTTP {
		t.Errorf("the second copy: %+v", second)
	}
	if plans := a.Deploy.SwitchPlans(); len(plans) != 2 || plans[1].Process != "worker" || plans[1].Method != SwitchStopFirst {
		t.Errorf("plans: %+v", plans)
	}
}

func TestContainerPortImpliesTheProxy(t *testing.T) {
	fixed := func(edit func(*DeploySpec)) *App {
		return switchApp(func(d *DeploySpec) { d.Container = &Container{Port: 80}; edit(d) })
	}
	a := fixed(func(d *DeploySpec) {
		d.Run, d.Health, d.Container.Ports = nil, nil, map[string]int{"admin": 81}
		d.Processes = map[string]Process{"jobs": {}, "web": {Count: 2, Health: &Health{Exec: []string{"ready"}}, Ports: map[string]int{"admin": 0}}}
	})
	if plans, err := a.Deploy.SwitchPlans(), a.Validate(); err != nil || plans[0].Method == SwitchProxy || plans[1].Method != SwitchProxy || !plans[1].Overlap {
		t.Errorf("%+v, %v", plans, err)
	}
	for want, edit := range map[string]func(*DeploySpec){
		"alone = true":          func(d *DeploySpec) { d.Switch = SwitchStopFirst },
		"remove one of the two": func(d *DeploySpec) { d.ListenFDs = true },
		"deploy.process.web.switch": func(d *DeploySpec) {
			d.Run, d.Health, d.Processes = nil, nil, map[string]Process{"web": {Switch: SwitchSockets}}
		},
		"65536 is not between":     func(d *DeploySpec) { d.Container.Port = 65536 },
		"needs container.port":     func(d *DeploySpec) { d.Container = &Container{Ports: map[string]int{"a": 1}} },
		"has no public port":       func(d *DeploySpec) { d.Container.Ports = map[string]int{"a": 1} },
		"deploy.container.ports.a": func(d *DeploySpec) { d.Ports, d.Container.Ports = map[string]int{"a": 0}, map[string]int{"a": 0} },
		"write $PORT":              func(d *DeploySpec) { d.Health.HTTP = "http://localhost/" },
	} {
		if err := fixed(edit).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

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
