package worker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

func withArg(name, value string) func(*rpc.Job) {
	return func(j *rpc.Job) { j.App.Build.Args = map[string]string{name: value} }
}

func TestDockerfileChangedArgumentsApply(t *testing.T) {
	d := newDockerRig(t)
	const stage = "FROM BASE\n" + randomStep + "ARG MODE\nENV MODE=$MODE\n"
	first := d.build(withArg("MODE", "sandbox"), "Dockerfile", stage).random()
	d.build(withArg("MODE", "live")).want(`"MODE=live"`, first)
	for _, value := range []string{"one", "two"} {
		d.build(nil, "Dockerfile", "ARG MODE="+value+"\n"+stage).want(`"MODE=`+value+`"`, first)
	}
	for _, value := range []string{"one", "two"} {
		d.build(withArg("LATE", value), "Dockerfile", "FROM BASE AS a\nONBUILD ARG LATE\nONBUILD ENV LATE=$LATE\nFROM a\nLABEL a=b\n")
		if d.buildKit {
			d.want(`"LATE=` + value + `"`)
		} else {
			d.mustFail(t, "line 2", "ONBUILD", "BuildKit")
		}
	}
	d.build(nil, "Dockerfile", "FROM BASE AS a\nARG MODE=\"production\"\nARG DIR=/srv/$MODE\nFROM a\nRUN echo \"<$MODE $DIR>\" >/f").want("<production /srv/production>")
}

func TestDockerfileIgnoredFilesStayOut(t *testing.T) {
	d := newDockerRig(t)
	const mounted = "FROM BASE\nRUN --mount=type=bind,target=/src cp -r /src /app\n"
	d.build(nil, "Dockerfile", mounted, ".containerignore", "*.key\n.git", "signing.key", "private-key", "apps/shop/dist/page", "shop-page", "lib/dist/x", "other-dist").
		want("shop-page", "other-dist", "!private-key")
	if err := os.Remove(filepath.Join(d.repo.dir, ".containerignore")); err != nil {
		t.Fatal(err)
	}
	d.build(nil, ".dockerignore", "*\n!apps/*/dist").want("shop-page", "!other-dist", "!private-key")
	d.build(nil, "Dockerfile", "FROM BASE\nCOPY . /app").want("shop-page", "!other-dist", "!app/lib", "!private-key")
	d.build(nil, "Dockerfile.dockerignore", "apps\n.git").want("!shop-page", "other-dist", "private-key")

	d.build(nil, "Dockerfile.dockerignore", "apps\n.git\n*.key", "Dockerfile", "FROM BASE\nCOPY . /app\nRUN --mount=type=bind,source=apps/shop,target=/in wc -c /in/dist/page >/n")
	if d.buildKit {
		d.mustFail(t, "line 3", "not found")
	} else {
		d.mustFail(t, "line 3", ".dockerignore")
		d.build(nil, "Dockerfile", "FROM BASE\nRUN --mount=target=/in cat /in/signing.key").mustFail(t, "line 2", ".dockerignore")
	}
}

func (d *dockerRig) logged(texts ...string) {
	d.t.Helper()
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(d.leader.logText(), text) == absent {
			d.t.Errorf("the log contains %q: %v\n%s", text, absent, d.leader.logText())
		}
	}
}

func TestDockerfileFailureNamesItsLine(t *testing.T) {
	d := newDockerRig(t)
	const secret = "very-secret-value"
	d.build(func(j *rpc.Job) { j.App.Build.Secrets, j.Secrets["KEY"] = []string{"KEY"}, []byte(secret) }, "Dockerfile", `# syntax=docker/dockerfile:1
FROM BASE AS a
ARG A
RUN --mount=type=secret,id=KEY \
  seq 300; cat /run/secrets/KEY; echo; echo last-$((1+1)); test ! -e /second
RUN touch /second
FROM a
RUN --mount=type=secret,id=KEY \
  seq 300; cat /run/secrets/KEY; echo; echo last-$((1+1)); test ! -e /second
CMD ["true"]
`).mustFail(t, "line 8 of Dockerfile", "\n300\n", "\nlast-2\n")
	d.logged("!" + secret)
	d.wantNotStored(secret)
	d.build(nil, "Dockerfile", "FROM BASE\n\nCOPY --from=BASE /bin/sh /\nCOPY --from=BASE /missing /").mustFail(t, "line 4 of Dockerfile", "missing")
	d.build(nil, "Dockerfile", "FROM BASE\nARG DIR=a\nADD http://127.0.0.1:1/$DIR/file /").mustFail(t, "line 3 of Dockerfile", "127.0.0.1:1")
	d.build(nil, "Dockerfile", "FROM BASE\n\nRUN <<E\n  E\n").mustFail(t, "line 3: unterminated heredoc")
}

func TestDockerfileStepsCanReadTheRepository(t *testing.T) {
	d := newDockerRig(t)
	d.registry.Push("1", testimage.Image{Layers: [][]byte{d.base, testimage.Programs(t, map[string]string{"git": "git"})}})
	d.build(nil, "Dockerfile", "FROM BASE\nCOPY . /src\nRUN cd /src; echo commits-$(git rev-list --count HEAD) >/n; test $(find .git/objects -type f | wc -l) = 1 && ! touch $(cat .git/objects/info/alternates)/new").
		want("commits-1")
}

func TestDockerfileFailsWhereItsEngineDiffers(t *testing.T) {
	d := newDockerRig(t)
	d.build(nil, "Dockerfile", "FROM BASE\nSHELL [\"/bin/env\", \"A=b\", \"/bin/sh\", \"-c\"]\nCMD true")
	if d.buildKit {
		d.want(`"Cmd":["/bin/env","A=b","/bin/sh","-c","true"]`)
		d.logged("with BuildKit", "!warning")
	} else {
		d.mustFail(t, "line 3: ", "SHELL", "BuildKit")
	}
}

func TestDockerfileBindMountsAreCached(t *testing.T) {
	d := newDockerRig(t)
	const file = "FROM scratch AS a\nCOPY web /\nFROM BASE\nRUN --mount=type=bind,source=web,target=/in --mount=from=a,target=/a cat /in/page /a/page >/page\n" + randomStep
	if d.build(nil, "Dockerfile", file, "web/page", "one"); d.old {
		d.mustFail(t, "line 4", "a mount of a stage")
		return
	}
	first := d.random()
	if d.build(nil, "other", "file"); d.buildKit {
		d.want(first)
	}
	d.build(nil, "web/page", "two").want("twotwo", "!"+first)
}

func TestDockerfileThatIgnoresGitReadsNoTags(t *testing.T) {
	d := newDockerRig(t)
	d.repo.commit("web/Dockerfile", "FROM scratch\nCOPY . /app", "ignore", ".git\nprivate", "web/private", "private-text")
	d.repo.git("tag", "v1.0.0")
	if err := errors.Join(os.Symlink("ignore", d.repo.dir+"/.dockerignore"), os.Symlink("../ignore", d.repo.dir+"/web/.dockerignore")); err != nil {
		t.Fatal(err)
	}
	d.build(func(j *rpc.Job) { j.App.Build.Dockerfile, j.App.Build.Context = "web/Dockerfile", "web" }).want("!private-text")
	d.build(func(j *rpc.Job) { j.App.Build.Dockerfile = "web/Dockerfile" }).want("!app/.git")
	if facts := d.provenance(func(j *rpc.Job) { j.App.Build.Dockerfile = "web/Dockerfile" }); facts.Tags != buildinputs.Unread {
		t.Errorf("the build depends on the tags %s", facts.Tags)
	}
}

func TestDockerfileGetsImagesOnlyFromTheWorker(t *testing.T) {
	d := newDockerRig(t)
	online := func(j *rpc.Job) { j.App.Build.Network = true }
	d.build(online, "Dockerfile", "FROM scratch AS a\nONBUILD COPY --from=127.0.0.1:1/other /a /\nFROM a\nCOPY stamp /").
		mustFail(t, map[bool]string{true: "denied by policy", false: "ONBUILD"}[d.buildKit])

	// BuildKit checks all sources against that policy at the same time.
	var file strings.Builder
	for i := range 500 {
		fmt.Fprintf(&file, "ADD http://127.0.0.1:1/%d /\n", i)
	}
	d.build(nil, "Dockerfile", "FROM scratch\n"+file.String()).mustFail(t, "refused")
}

func TestDockerfileAsPowerShellWritesIt(t *testing.T) {
	d := newDockerRig(t)
	saved := func(text string) string { return string(testenv.AsPowerShellWrites(text)) }
	d.build(nil, "Dockerfile", "FROM scratch\nCOPY . /app", "page", "public-text", ".env", "private-text", ".dockerignore", saved(".env\n.git\n")).
		want("public-text", "!private-text")
	d.build(nil, "Dockerfile", saved("FROM scratch\nCOPY . \\\n /app\n")).want("public-text", "!private-text")
	d.build(nil, ".dockerignore", ".\x00e\x00n\x00v\x00").mustFail(t, ".dockerignore: line 1", "UTF-16")
	d.build(nil, ".dockerignore", "\xff\xfe").want("private-text")
	d.build(nil, "Dockerfile.dockerignore", saved("page\n.git\n")).want("!public-text", "private-text")
}

func TestDockerfilePassesTheChecksThatItPassesInDocker(t *testing.T) {
	d := newDockerRig(t)
	d.build(nil, "Dockerfile", "# check=error=true\nfrom --platform=$BUILDPLATFORM BASE as build\nrun echo sum-$((1+1)) >/f\nfrom scratch\ncopy --from=build /f /\n").want("sum-2")
	if d.buildKit { // buildah refuses this key
		withSecret := func(job *rpc.Job) {
			job.App.Build.Secrets, job.Secrets["NPM_TOKEN"] = []string{"NPM_TOKEN"}, []byte("open-sesame")
		}
		d.build(withSecret, "Dockerfile", "FROM BASE\nRUN --mount=type=secret,src=npm-token echo length-$(wc -c </run/secrets/npm-token) >/f\n").want("length-11")
	}
}
