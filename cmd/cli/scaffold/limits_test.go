package scaffold

import (
	"strings"
	"testing"
)

func TestAvailabilitySettings(t *testing.T) {
	web := func(source string, more ...string) files {
		return nodeApp(`"start": "node a.js"`, "koa", append(more, "a.js", source)...)
	}
	expect(t, web("app.listen(process.env.PORT)"), false, `max_failed = "auto"; !max_unavailable`)
	expect(t, web("app.listen(3000)"), false, `"stop-first"; max_unavailable = "25%"`)
	expect(t, web("app.listen(process.env.PORT)", "Procfile", "web: node a.js\nworker: node b.js"), false, `max_unavailable = "25%"`)

	for level, want := range map[int]bool{8: false, 9: true} {
		text := string((&App{web: "./app", Cluster: ClusterAt(level)}).File("a", "b", ""))
		if strings.Contains(text, "await_visitors") != want || !strings.Contains(text, "max_failed") {
			t.Errorf("for level %d:\n%s", level, text)
		}
	}
	older := &App{web: "./app", fixedPort: "80", Cluster: ClusterAt(7)}
	if text := string(older.File("a", "b", "")); strings.Contains(text, "max_") || !strings.Contains(text, "defaults = 5") {
		t.Errorf("for servers of 0.5.0:\n%s", text)
	}
}
