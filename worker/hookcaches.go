package worker

import (
	"cmp"
	"os"
	"path"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
)

// useImageCaches points the variables of builds at the tools' default directories, where the image has them.
// An image may ship dependencies there, such as ~/.m2, which an empty /cache would hide.
func (r *hookRoot) useImageCaches(imageEnv map[string]string) {
	home := cmp.Or(imageEnv["HOME"], r.env["HOME"])
	cache := cmp.Or(imageEnv["XDG_CACHE_HOME"], path.Join(home, ".cache"))
	goPath, _, _ := strings.Cut(cmp.Or(imageEnv["GOPATH"], path.Join(home, "go")), ":")
	for name, dir := range map[string]string{
		"XDG_CACHE_HOME":    cache,
		"GOCACHE":           path.Join(cache, "go-build"),
		"GOPATH":            goPath,
		"GOMODCACHE":        path.Join(goPath, "pkg/mod"),
		"npm_config_cache":  path.Join(home, ".npm"),
		pnpmStore:           path.Join(home, ".local/share/pnpm/store"),
		"PIP_CACHE_DIR":     path.Join(cache, "pip"),
		"YARN_CACHE_FOLDER": path.Join(cache, "yarn"),
		"CARGO_HOME":        path.Join(home, ".cargo"),
		"GRADLE_USER_HOME":  path.Join(home, ".gradle"),
	} {
		if r.hasDirectory(dir) {
			r.env[name] = dir
		}
	}
	if dir := path.Join(r.workDir, ".yarn/cache"); r.hasDirectory(dir) { // Yarn 2 and later load modules from it
		r.env["YARN_CACHE_FOLDER"] = dir
	}
	if r.hasDirectory(path.Join(home, ".m2")) {
		r.env["MAVEN_OPTS"] = ""
	}
}

func (r *hookRoot) hasDirectory(name string) bool {
	dir, err := securejoin.SecureJoin(r.dir, name)
	if err != nil {
		return false
	}
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir()
}
