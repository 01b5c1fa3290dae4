package starling

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestTheDefaultStrategy(t *testing.T) {
	const (
		worker = `"run":["./work"]`
		web    = `"run":["./web"],"switch":"proxy","health":{"http":"http://127.0.0.1:$PORT/"}`
		staged = "[1 10% 100%] auto 25%"
	)
	for _, c := range []struct{ deploy, strategy, want string }{
		{`"keep":3`, ``, "[100%] auto "},
		{`"hooks":{"post":["./reload"]}`, ``, "[1 10% 100%] auto "},
		{`"systemd_unit":"web.service"`, ``, staged},
		{worker, ``, staged + " watch 2m0s"},
		{worker, `,"disabled":["watch"]`, staged},
		{worker, `,"disabled":["watch"],"traffic":{}`, staged},
		{worker, `,"auto_revert":false`, staged},
		{worker, `,"waves":["100%"],"max_failed":"0%","max_unavailable":"100%"`, "[100%] 0% 100% watch 2m0s"},
		{web, ``, staged + " watch 2m0s, compares, briefly, awaits"},
		{`"container":{"port":80},"health":{"http":"http://127.0.0.1:$PORT/"}`, ``, staged + " watch 2m0s, compares, briefly, awaits"},
		{web, `,"traffic":{"patience":"5m"}`, staged + " watch 2m0s, compares, awaits"},
		{web, `,"disabled":["watch"],"traffic":{"watch":"9m"}`, staged + " watch 9m0s, compares, briefly, awaits"},
		{web, `,"auto_revert":false`, staged + " watch 0s, compares, awaits"},
		{web, `,"disabled":["await_visitors"]`, staged + " watch 2m0s, compares, briefly"},
		{web, `,"disabled":["compare"]`, staged + " watch 2m0s"},
		{web, `,"disabled":["watch"]`, staged + " watch 0s, compares, awaits"},
		{web, `,"disabled":["watch","compare"]`, staged},
		{web, `,"metric":{"traffic":{"query":"up{$machines}","min":1}}`, staged},
	} {
		text := []byte(`{"name":"a","deploy":{` + c.deploy + `,"strategy":{"auto_revert":true` + c.strategy + `}}}`)
		for _, pass := range []string{"applied", "read and applied again"} {
			var app App
			if err := json.Unmarshal(text, &app); err != nil {
				t.Fatal(err)
			}
			app.Complete()
			s := &app.Deploy.Strategy
			got := fmt.Sprint(s.Waves, " ", s.MaxFailed, " ", s.MaxUnavailable)
			if s.Traffic != nil {
				got += " watch " + s.Traffic.Watch.String()
			}
			if app.Deploy.ComparesRequests() {
				got += ", compares" + map[bool]string{true: ", briefly"}[s.Traffic.WaitsBriefly()]
			}
			if s.AwaitVisitors {
				got += ", awaits"
			}
			if err := app.Admit(); got != c.want || err != nil {
				t.Errorf("%s%s, %s: got %q, want %q: %v", c.deploy, c.strategy, pass, got, c.want, err)
			}
			text, _ = json.Marshal(app)
		}
	}
}

func TestThePreviousReleaseCanStoreAnAppWhoseFileSetsOlderDefaults(t *testing.T) {
	for stated, want := range map[Defaults]Defaults{0: 0, 1: 1, 2: 5, 3: 5, 4: 5, 5: 5, 6: 6} {
		app := App{Name: "jobs", Deploy: DeploySpec{Run: []string{"./jobs"}, Defaults: stated, Strategy: Strategy{AutoRevert: true}}}
		app.Complete()
		app.Deploy.RecordDefaults(nil)
		if d := &app.Deploy; d.Defaults != want || d.HasWatchThatLevel9Refuses() != (stated == DefaultsStopFirst) {
			t.Errorf("defaults = %d gives %d, want %d; level 9 refuses it: %t", stated, d.Defaults, want, d.HasWatchThatLevel9Refuses())
		}
	}
}

func TestOnlyKnownHTTPServersGetARequestByDefault(t *testing.T) {
	for deploy, want := range map[string]bool{
		`"keep":3`: false, `"switch":"proxy"`: false, `"switch":"proxy","proxy":{"protocol":"http"}`: true, `"strategy":{"auto_revert":true,"traffic":{"watch":"2m"}}`: true,
	} {
		app := App{Deploy: DeploySpec{Strategy: Strategy{AutoRevert: true}}}
		if err := json.Unmarshal([]byte(`{"run":["a"],"health":{"tcp":"127.0.0.1:$PORT"},`+deploy+`}`), &app.Deploy); err != nil {
			t.Fatal(err)
		}
		app.Complete()
		if app.Complete(); app.Deploy.RequestsFirstPage() != want { // as the command and then the server do
			t.Errorf("%s: want %t", deploy, want)
		}
	}
}

func TestAFilledWatchFollowsTheRestOfTheSpec(t *testing.T) {
	for _, proxy := range []*Proxy{nil, {Protocol: ProxyHTTP}} {
		read := App{Name: "a", Deploy: DeploySpec{Run: []string{"a"}, Switch: SwitchProxy, Proxy: proxy, Strategy: Strategy{AutoRevert: true}}}
		read.Complete()
		sent := read.WithoutFilledWatch()
		if omitted := sent.Deploy.Strategy.Traffic == nil; omitted != (proxy == nil) {
			t.Errorf("proxy %v: the request has %+v", proxy, sent.Deploy.Strategy.Traffic)
		}
		if sent.Complete(); sent.SpecDigest() != read.SpecDigest() {
			t.Errorf("proxy %v: the server stores %v", proxy, DiffSpecs(&read, &sent))
		}
		read.Deploy.Strategy.AutoRevert = false
		if read.Complete(); read.Admit() != nil {
			t.Errorf("proxy %v, without auto_revert: %v", proxy, read.Admit())
		}
	}
}
