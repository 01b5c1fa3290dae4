package node

import (
	"fmt"
	"strings"
	"testing"
)

func TestMistakesInPrometheusBlocks(t *testing.T) {
	const url = "https://prometheus.example"
	empty := writeFile(t, "empty", "")
	for want, blocks := range map[string][]PrometheusBlock{
		"a.url: want the base": {{Name: "a", URL: "prometheus.example:9090"}},
		"put credentials in":   {{Name: "a", URL: "https://me:s3cret@prometheus.example"}},
		"a: is defined twice":  {{Name: "a", URL: url}, {Name: "a", URL: url}},
		"a.headers":            {{Name: "a", URL: url, Headers: map[string]string{"Authorization": "s3cret\n"}}},
		"a.token_file":         {{Name: "a", URL: url, TokenFile: empty}},
		"a.ca":                 {{Name: "a", URL: url, CA: empty}},
	} {
		read, err := readPrometheus(blocks)
		if err == nil {
			_, err = (&settings{server: &serverSettings{prometheus: read}}).sources()
		}
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
