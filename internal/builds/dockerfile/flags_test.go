package dockerfile

import (
	"fmt"
	"slices"
	"testing"
)

func TestFlagsAndHeredocs(t *testing.T) {
	in := lastOf(parse(t, "FROM a\nCOPY --link --exclude=a=b --exclude=c a b", Options{}))
	for name, want := range map[string]string{"link": " true", "exclude": "a=b true", "ex": " false"} {
		if value, ok := in.Flag(name); fmt.Sprint(value, " ", ok) != want {
			t.Errorf("%s: got %q, %v", name, value, ok)
		}
	}
	if in.Heredoc || in.Mounts("bind") != nil || !lastOf(parse(t, "FROM a\nRUN <<E\nE", Options{})).Heredoc {
		t.Errorf("wrong heredocs or mounts: %+v", in)
	}
}

func TestMounts(t *testing.T) {
	f := parse(t, "FROM a AS x\nFROM b\nRUN --mount=target=/t,from=x --mount=type=cache,dst=/c --mount=dst=/d,from=i --mount=type=bind,destination=/e,ro true", Options{})
	var got []string
	for _, m := range lastOf(f).Mounts("bind") {
		got = append(got, fmt.Sprint(m.Target(), " ", f.FromStage(m)))
	}
	if !slices.Equal(got, []string{"/t true", "/d false", "/e false"}) {
		t.Error(got)
	}
}

func TestSecretsAreNamedByIDOrTarget(t *testing.T) {
	f := parse(t, "FROM a\nRUN --mount=type=secret,id=z,target=/y --mount=type=secret,target=/root/.npmrc x\nRUN --mount=type=secret,id=z x", Options{})
	if got := f.SecretIDs(); !slices.Equal(got, []string{".npmrc", "z"}) {
		t.Error(got)
	}
	for id, want := range map[string]string{".npmrc": "NPMRC", "aws.key-id": "AWS_KEY_ID", "A_1": "A_1"} {
		if got := SecretName(id); got != want {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
	}
}
