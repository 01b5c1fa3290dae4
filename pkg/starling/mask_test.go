package starling

import (
	"encoding/json"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

func TestMaskURLs(t *testing.T) {
	for in, want := range map[string]string{
		"https://git.example/team/r.git":                                   "https://git.example/team/r.git",
		"https://git.example:8443/@scope/r":                                "https://git.example:8443/@scope/r",
		"https://deploy:hunter2@git.example/r.git":                         "https://***@git.example/r.git",
		"https://t0ken@git.example/r.git":                                  "https://***@git.example/r.git",
		"https://deploy:hun/ter2@git.example/r.git":                        "https://***@git.example/r.git",
		"https://deploy:h@nter2@git.example/r.git":                         "https://***@git.example/r.git",
		"ssh://git@git.example/r.git":                                      "ssh://git@git.example/r.git",
		"ssh://git:hunter2@git.example/r.git":                              "ssh://***@git.example/r.git",
		"git@git.example:team/r.git":                                       "git@git.example:team/r.git",
		"https://git.example/r.git?private_token=hunter2":                  "https://git.example/r.git?private_token=***",
		"https://git.example/r.git?a=hunter2&b=hunter3&c=hunter4":          "https://git.example/r.git?a=***&b=***&c=***",
		"https://git.example/r.git?hunter2":                                "https://git.example/r.git?***",
		"https://git.example/r?a=hunter2==":                                "https://git.example/r?a=***",
		"fatal: unable to access 'https://a:b@h/r?t=hunter2/': status 403": "fatal: unable to access 'https://***@h/r?t=***/': status 403",
		"/srv/git/r": "/srv/git/r",
	} {
		got := MaskURLs(in)
		if got != want {
			t.Errorf("%s\n gives %s\n want  %s", in, got, want)
		}
		if again := MaskURLs(got); again != got {
			t.Errorf("%s, masked again, is %s", got, again)
		}
	}
}

func TestUnmaskURL(t *testing.T) {
	const known = "https://deploy:hunter2@git.example/r.git?a=b"
	for _, given := range []string{known, MaskURLs(known)} {
		if got, err := UnmaskURL(given, known); err != nil || got != known {
			t.Errorf("%s: %s, %v", given, got, err)
		}
	}
	if got, err := UnmaskURL("https://git.example/r.git", known); err != nil || got != "https://git.example/r.git" {
		t.Errorf("the password cannot be taken out: %s, %v", got, err)
	}
	if got, err := UnmaskURL(MaskURLs(known), "https://other.example/r.git"); !IsInvalid(err) {
		t.Errorf("a mask was taken for a password: %s, %v", got, err)
	}
}

func TestDiffSpecsTellsNoSecret(t *testing.T) {
	spec := func(git string) *App { return &App{Name: "a", Source: SourceSpec{Git: git}} }
	const one, other = "https://u:hunter2@git.example/r?a=b&c=d", "https://u:hunter3@git.example/r?a=b&c=d"
	changes := DiffSpecs(spec(one), spec(other))
	if len(changes) != 1 || changes[0].Old != changes[0].New || changes[0].Old != `"https://***@git.example/r?a=***&c=***"` {
		t.Errorf("another password: %+v", changes)
	}
	if changes := DiffSpecs(spec(one).Masked(), spec(one)); len(changes) > 0 {
		t.Errorf("a masked spec differs from itself: %+v", changes)
	}
}

func TestThePasswordOfASecretURLIsMasked(t *testing.T) {
	mask := MaskSecrets([]byte("postgres://u:correct%40horse@db/shop"), []byte("postgres://postgres:postgres@db"))
	if got := mask.Replace("postgres refused correct@horse and correct%40horse"); got != "postgres refused *** and ***" {
		t.Error(got)
	}
}

func TestQuotedSecretsAreMasked(t *testing.T) {
	const secret = `hunter "\'$&<2`
	cmd := exec.CommandContext(t.Context(), "bash", "-xc", `: "$S"; declare -p S; sh -c set`)
	cmd.Env = []string{"S=" + secret}
	traced, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := json.Marshal(secret)
	if err != nil {
		t.Fatal(err)
	}
	address, err := url.Parse("http://a/" + secret)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{address.String(), url.Values{"a": {secret}}.Encode(), strconv.Quote(secret), string(traced), string(encoded)} {
		if got := MaskSecrets([]byte(secret)).Replace(text); got == text || strings.Contains(got, "hunter") {
			t.Error(got)
		}
	}
}

func TestSecretsThatRuntimesEscapeAreMasked(t *testing.T) {
	const secret = `hunter ä🔑#$\t2`
	for _, argv := range [][]string{
		{"python3", "-c", "import json, os; print(json.dumps(os.environ['S']))"}, {"ruby", "-e", "p ENV['S']"}, {"sh", "-c", `echo "$S"`},
	} {
		t.Run(argv[0], func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			if cmd.Err != nil {
				t.Skip(cmd.Err)
			}
			cmd.Env = append(cmd.Environ(), "S="+secret, "LC_ALL=C.UTF-8")
			out, err := cmd.Output()
			if got := MaskSecrets([]byte(secret)).Replace(string(out)); err != nil || strings.Trim(got, "\"\n") != Mask {
				t.Error(got, err)
			}
		})
	}
}
