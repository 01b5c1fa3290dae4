package hclfile

import (
	"fmt"
	"strings"
	"testing"
)

type sample struct {
	Env    map[string]string `hcl:"env,optional"`
	Run    []string          `hcl:"run,optional"`
	CPU    float64           `hcl:"cpu,optional"`
	Port   int               `hcl:"port,optional"`
	Blocks []struct {
		Name string   `hcl:"name,label"`
		Run  []string `hcl:"run,optional"`
	} `hcl:"part,block"`
}

func TestValuesStayAsWritten(t *testing.T) {
	for text, want := range map[string]string{
		"env = { A = 1.10, B = 010, C = -0.50, D = 1234e56, E = 2026-01-31, 01 = 7, 1 = true }": "{map[01:7 1:true A:1.10 B:010 C:-0.50 D:1234e56 E:2026-01-31] [] 0 0 []}",
		`run = [(1.0), "v${1.10}", "${010}", true ? 1.10 : 2, 2.0 * 3, "1.10", 1e999999999]`:    "{map[] [1.0 v1.10 010 1.10 6 1.10 1e999999999] 0 0 []}",
		"cpu = 1.50\nport = 08080 # gr\xfcn\npart \"a\" { run = [0755] }":                       "{map[] [] 1.5 8080 [{a [0755]}]}",
		"# [a] {b}\nport = 1":              "{map[] [] 0 1 []}",
		"run = [<<E\r\necho\r\nE\r\n]\r\n": "{map[] [echo\n] 0 0 []}",
		"\uFEFF" + ` {"env": {"A": 1.10, "B": -1E3}, "cpu": 1.50, "port": 8e1}`: "{map[A:1.10 B:-1E3] [] 1.5 80 []}",
	} {
		var got sample
		if _, err := Decode("f", []byte(text), &got); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestCausesAreNamed(t *testing.T) {
	many := func(s string) string { return strings.Repeat(s, 10_000) }
	for text, want := range map[string]string{
		"env = {\n  A = 1\n  \"A\" = 2\n}":       `f:3,3: key "A" is given twice, first on line 2`,
		"run = [<<E \na\nE\n]":                   "f:1,8: trailing spaces",
		"// ours\n{}":                            "JSON does not allow comments",
		"port = 1\nport = 2":                     "f:2,1-5: Attribute redefined",
		`{"env": {"A": 1, "A": 2}}`:              "Duplicate object attribute",
		`{"port": 1, "port": 2}`:                 "Duplicate argument",
		"{\n\"port\": 010}":                      "f:2,10: invalid character",
		"# \xfc\nrun = [\"gr\xfcn\"] # more":     "f:2,11: is not UTF-8",
		"{\"run\": [\"gr\xfcn\"]}":               "f:1,13: is not UTF-8",
		"port\u00a0= 1":                          "f:1,5: has the invisible character U+00A0",
		"run = " + many("[") + many("]"):         "f:1,39: is nested more than 32",
		"run = " + many("[)"):                    "is nested more than 32",
		"run = " + many(`"${`):                   "is nested more than 32",
		many("a {\n"):                            "f:33,3: is nested more than 32",
		`{"run": ` + many("[") + many("]") + "}": "is nested more than 32",
		"port = " + many("-") + "1":              "more than 1000 operators",
		`port = "` + many("%{if true}"):          "more than 1000 operators",
	} {
		if _, err := Decode("f", []byte(text), new(sample)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %s", text, err, want)
		}
	}
}

func TestPlace(t *testing.T) {
	for _, text := range []string{
		"part \"a\" {}\npart \"b\" {\nrun = [\"x\",\n\"y\"]\n}",
		"{\"part\": {\"a\": {},\n\"b\": {\n\"run\": [\"x\",\n\"y\"]}}}",
	} {
		f, err := Decode("f", []byte(text), new(sample))
		if err != nil {
			t.Fatal(err)
		}
		for field, want := range map[string]string{"part.a.run": "f:1", "part[1]": "f:2", "part.b.run": "f:3", "part[1].run[1]": "f:4", "port": "f"} {
			if got := f.Place(field); got != want {
				t.Errorf("%s of %q: %s, want %s", field, text, got, want)
			}
		}
	}
}
