package appfile

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestMistakesInMetrics(t *testing.T) {
	const up = "query = \"up\"\n"
	for _, c := range [][2]string{
		{up, "has no threshold"},
		{up + "max_ratio = 2", "add $machines to its labels"},
		{"query = \"up{$machine}\"\nmax = 0", `"$machine" is not a known placeholder`},
		{up + "min = 2\nmax = 1", "nothing would pass"},
		{up + "max = 1\nmargin = 1", "only applies to a ratio"},
		{up + "max = 1\nwindow = \"1h\"", "deploy.deadline is 30m"},
		{up + "max = 1\ndelay = \"-1s\"", "delay: -1s is not between"},
		{up + "max = 1\nsource = \"http://prometheus.example\"", "metric.m.source"},
		{up + "max = 1\n}\nmetric \"m\" {\n" + up, "twice"},
	} {
		_, err := Parse("a.hcl", []byte("app \"a\" {\ndeploy {\nstrategy {\nmetric \"m\" {\n"+c[0]+"\n}\n}\n}\n}"))
		testenv.WantError(t, err, nil, c[1])
	}
}
