package scaffold

import (
	"os/exec"
	"strings"
	"testing"
)

func TestPackagesUseTheirOwnManager(t *testing.T) {
	const web = `{"scripts": {"build": "vite build"}, "dependencies": {"vite": "6", "lib": "workspace:*"}}`
	f := files{"package.json": `{"packageManager": "pnpm@9.1.0"}`, "pnpm-workspace.yaml": "packages:\n  - 'apps/*'", "apps/web/package.json": web}
	expect(t, f, "(cd apps/web && npx --yes pnpm@9.1.0 install; !&& npm")
	f["server.js"] = `serve("web/dist")`
	expect(t, f, `"(cd apps/web && npx --yes pnpm@9.1.0 install`)
	f["tool/package.json"] = `{"scripts": {"build": "x"}}`
	expect(t, f, "(cd tool && npm install")
	expect(t, files{"go.mod": "", "web/package.json": web, "web/yarn.lock": ""}, "yarn@1 run build).")
	expect(t, files{"backend/a.js": "express()", "backend/package.json": "{}", "backend/pnpm-lock.yaml": ""}, "(cd backend && npx --yes pnpm")
	expect(t, files{"package.json": `{"packageManager": "yarn@4.1.0"}`, "yarn.lock": ""}, "cli-dist@4.1.0")
	expect(t, files{"package.json": `{"workspaces": ["web"]}`, "bun.lock": "", "web/package.json": web}, `"bun@1"; !does not use bun.lock`)
}

func TestStandaloneServersGetTheirAssets(t *testing.T) {
	const copied = "cp -R .next/static/. .next/standalone/.next/static; !read PORT"
	for _, start := range []string{"node .next/standalone/server.js", "A=b node ./.next/standalone/server", "cd .next/standalone && node server.js"} {
		expect(t, nodeApp(`"start": "`+start+`"`, "next", "public/a", ""), copied+"; cp -R public/. .next/standalone/public")
	}
	expect(t, nodeApp("", "next", "Procfile", "web: node .next/standalone/server.js"), copied+"; !public/.")
	expect(t, nodeApp(`"start": "node out/standalone/server.js"`, "next", "next.config.js", "distDir: 'out'"), "out/static/. out/standalone/out/static")
	expect(t, nodeApp(`"start": "node web/.next/standalone/web/server.js"`, "turbo"), "web/.next/static/. web/.next/standalone/web/.next/static")
	expect(t, nodeApp(`"start": "cd web && node .next/standalone/server.js"`, "turbo"), "!cp -R; .next/static")
	expect(t, nodeApp(`"start": "sh run.sh"`, "next", "next.config.js", "output: 'standalone'"), "!cp -R; copy .next/static")
	expect(t, nodeApp(`"start": "node .next/standalone/server.js", "postbuild": "mv .next/static .next/standalone/.next"`, "next"), "!cp -R")
	expect(t, nodeApp("", "next", "next.config.js", "output: 'standalone'"), "!cp -R; !copy .next/static")
	expect(t, nodeApp(`"start": "A=b node .output/server/index.mjs"`, "nuxt"), "!read PORT")
}

func TestAssetCopiesTolerateBuildScripts(t *testing.T) {
	a, err := Detect(nodeApp(`"start": "node .next/standalone/server.js"`, "next", "public/a", "").tree(), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{"true", "mkdir .next/standalone/public", "ln -s ../../public .next/standalone/public", "mv .next/static .next/standalone/.next"} {
		cmd := exec.CommandContext(t.Context(), "sh")
		cmd.Dir = t.TempDir()
		cmd.Stdin = strings.NewReader("mkdir -p public .next/static .next/standalone/.next && touch public/a .next/static/b && " +
			script + " && " + strings.Join(a.build[2:], " && ") + " && cd .next/standalone && cat public/a .next/static/b")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("after %s: %v: %s", script, err, out)
		}
	}
	expect(t, nodeApp(`"start": "next build && node .next/standalone/server.js"`, "next"), "!cp -R; copy .next/static")
}

func TestMembersAreDeployedWithTheirWorkspace(t *testing.T) {
	for _, c := range []struct{ manifest, procfile, want string }{
		{`{"scripts": {"start": "node a.js"}}`, "", `output = "."; "cd apps/web && exec node a.js"; :../../node_modules/.bin:; !at the root instead`},
		{"{}", "web: a\nmail: b\nrelease: A=b c", `"cd apps/web && exec b"; "cd apps/web || exit; A=b c"`},
		{`{"scripts": {"build": "vite build"}, "dependencies": {"vite": "6"}}`, "", `output = "apps/web/dist"`},
	} {
		f := files{"pnpm-workspace.yaml": "packages:\n  - apps/*", "apps/web/package.json": c.manifest, "apps/web/Procfile": c.procfile}
		a, err := Detect(f.tree(), "apps/web")
		if err != nil {
			t.Fatal(err)
		}
		expectPhrases(t, string(a.File("shop", "https://git.example/shop", "apps/web")), c.want)
	}
}

func TestAServerPackageWithYarnGetsNodeModules(t *testing.T) {
	expect(t, nodeApp(`"start": "node server/a.js"`, "koa", "server/a.js", "", "server/package.json", `{"packageManager": "yarn@4.5.0"}`,
		"server/yarn.lock", "__metadata:\n  version: 8"), "YARN_NODE_LINKER")
}
