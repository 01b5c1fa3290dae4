package input

import (
	"slices"
	"strings"
	"testing"
)

func TestParseDotenv(t *testing.T) {
	text, err := Read(".env", strings.NewReader("\ufeff# comment\r\nexport A=1 # note\r\n\r\n B = two words \r\nC='$A \\n # kept'\r\n"+
		"D=\"line\r\nline\\n\\\"\" # note\r\nE=pa#ss$A\r\nF=\r\nG= # none\r\nexport=`a'\"`"))
	if err != nil {
		t.Fatal(err)
	}
	want := []Variable{{"A", "1"}, {"B", "two words"}, {"C", `$A \n # kept`}, {"D", "line\nline\n\""}, {"E", "pa#ss$A"}, {"F", ""}, {"G", ""}, {"export", `a'"`}}
	if got, err := ParseDotenv(string(text)); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	for _, bad := range []string{"A=1\nhunter2", "A=1\nB='hunter2", "A=1\nB=\"hunter2\\", "A=1\nB='x'hunter2", "A=1\nA=hunter2"} {
		if _, err := ParseDotenv(bad); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}
