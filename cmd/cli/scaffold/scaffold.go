// Package scaffold writes a first app file from what a repository contains.
package scaffold

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Bounds of the search in a repository.
const (
	maxSourceFiles = 5000
	maxSourceBytes = 256 << 10 // of one file
	maxLockBytes   = 16 << 20
)

// App describes how to build and run a detected app.
type App struct {
	Kind string // such as "Go" or "Next.js"
	// Notes say what the user has to check or change.
	Notes []string
	// Remarks are notes for standard error, which leave the output that scripts read unchanged.
	Remarks []string

	build     []string // shell commands
	offline   bool     // the build downloads nothing
	shares    bool     // the app uses files above its directory
	output    string
	buildEnv  map[string]string
	env       map[string]string
	secrets   []string
	web       string            // shell command
	script    string            // the package scripts that web runs
	site      *site             // instead of web
	image     *image            // instead of build and web
	workers   map[string]string // shell commands by name
	release   string            // shell command that runs once before each deployment
	usesPort  bool              // the web command is known to listen on $PORT
	goMain    string            // the directory of the package that is built
	fixedPort string
	plainTCP  bool   // the server does not speak HTTP
	health    string // URL path; empty: a TCP check

	standalone *standalone // Next.js's server, if web starts it
	public     publicFolders

	migrates      bool // the framework has database migrations
	localDatabase bool
	targets       string
}

// repo is a directory of a repository's working tree.
type repo struct {
	fs.FS
	root fs.FS
	dir  string // from root
}

func newRepo(root fs.FS) repo { return repo{FS: root, root: root, dir: "."} }

func (r repo) has(name string) bool {
	_, err := fs.Stat(r.FS, name)
	return err == nil
}

// first returns the first of the names that exists.
func (r repo) first(names ...string) string {
	if i := slices.IndexFunc(names, r.has); i >= 0 {
		return names[i]
	}
	return ""
}

var skippedDirs = []string{"node_modules", "vendor", "venv", "testdata", "test", "tests", "spec", "examples", "dist"}

var testFileRE = lazyregexp.New(`[._](?:test|spec)\.\w+$|\bmock_\w+\.go$`)

// sources lists the files that have one of the extensions, shallow ones first.
func (r repo) sources(extensions ...string) []string {
	return r.files(func(name string) bool {
		return slices.Contains(extensions, path.Ext(name)) && !testFileRE().MatchString(name)
	})
}

func (r repo) files(wanted func(name string) bool) (names []string) {
	_ = fs.WalkDir(r.FS, ".", func(name string, e fs.DirEntry, err error) error { // what cannot be read is left out
		switch {
		case len(names) == maxSourceFiles:
			return fs.SkipAll
		case err != nil || name == ".":
		case e.IsDir() && (e.Name()[0] == '.' || slices.Contains(skippedDirs, e.Name())):
			return fs.SkipDir
		case wanted(name):
			names = append(names, name)
		}
		return nil //nolint:nilerr // see above
	})
	slices.SortStableFunc(names, func(a, b string) int { return strings.Count(a, "/") - strings.Count(b, "/") })
	return names
}

// find returns the first file that matches a pattern, and the pattern's first group.
func (r repo) find(names []string, pattern string) (name, group string) {
	re := regexp.MustCompile(pattern)
	for _, name := range names {
		if m := re.FindStringSubmatch(commentLineRE().ReplaceAllString(r.read(name), "")); m != nil {
			return name, m[min(1, len(m)-1)]
		}
	}
	return "", ""
}

var commentLineRE = lazyregexp.New(`(?m)^[ \t]*(?://|#|/\*|\* ).*$`)

// ErrUnknown says that a directory holds no kind of app that Detect knows.
var ErrUnknown = errors.New("found no go.mod, package.json, requirements.txt, pyproject.toml, Gemfile, index.html, Procfile or Dockerfile")

// unknown returns ErrUnknown, and names a subdirectory that holds an app.
func (r repo) unknown() error {
	for _, name := range r.sources(".mod", ".json", ".txt", ".toml", ".html", "") {
		if base := path.Base(name); base == indexPage || slices.Contains(manifests, base) {
			return fmt.Errorf("%w; if the app is in %q, run starling init there", ErrUnknown, path.Dir(name))
		}
	}
	return ErrUnknown
}

// Detect inspects the app in dir, a path from the root of its repository; empty: the root.
// It uses a Dockerfile only if it finds nothing else.
func Detect(root fs.FS, dir string) (*App, error) {
	r := newRepo(root).sub(dir)
	a, err := detectStack(r)
	switch found := r.dockerfiles(); {
	case len(found) == 0:
	case errors.Is(err, ErrUnknown):
		return FromDockerfile(root, dir, "")
	case err == nil:
		a.remarkf("This app file does not use %s. To build an image instead, run starling init --dockerfile --force.", some(found))
	}
	return a, err
}

func detectStack(r repo) (*App, error) {
	a := &App{buildEnv: map[string]string{}, env: map[string]string{}, workers: map[string]string{}, public: publicFolders{}}
	if err := r.checkManifests(); err != nil {
		return nil, err
	}
	a.readProcfile(r)
	switch {
	case a.web == "" && r.isJekyll():
		a.detectJekyll(r)
	case r.has("go.mod"):
		a.detectGo(r)
	case r.has("Gemfile") && (r.has("config.ru") || !r.has("package.json")):
		a.detectRuby(r)
	case r.has("requirements.txt") || r.has("pyproject.toml"):
		a.detectPython(r)
	case r.has("package.json"):
		if err := a.detectNode(r); err != nil {
			return nil, err
		}
	case a.web != "" || len(a.workers) > 0:
		a.Kind, a.offline = "Procfile", true
		if len(r.sources(".py")) > 0 {
			a.env["PYTHONUNBUFFERED"] = "1"
		}
	case r.plainServer() != "":
		a.usePlainServer(r.plainServer())
	default:
		if r.siteDir() == "" {
			return nil, r.unknown()
		}
		a.offline = true
		a.serveFiles(r.siteDir(), "")
	}
	if a.site == nil {
		a.installServerPackage(r)
		a.inspectServer(r)
		a.buildFrontEnds(r)
	} else {
		a.noteUnservedFiles(r)
	}
	a.noteRequirements(r)
	a.findPublicFolders(r)
	a.shares = r.refersToParent()
	if r.dir != "." {
		a.inSubdirectory(r.at("."), r.dir)
	}
	return a, nil
}

var procfileRE = lazyregexp.New(`(?m)^([A-Za-z][\w-]{0,31}):[\pZ\t]*([^\s\pZ].*?)[\s\pZ]*$`)

func (a *App) readProcfile(r repo) {
	for _, m := range procfileRE().FindAllStringSubmatch(r.read("Procfile"), -1) {
		switch name := strings.ToLower(strings.ReplaceAll(m[1], "_", "-")); name {
		case "web":
			a.web, a.usesPort = m[2], true
		case "release":
			a.release = m[2]
		case "console", "rake", "shell":
			a.notef("The Procfile's %s is taken for a one-off command, and left out. Use starling run for it.", name)
		default:
			a.workers[name] = m[2]
			a.notef("Every machine also runs %s, and the deployment fails if it crashes. If the app does not need it, remove its process block.", name)
		}
	}
}

// inspectServer looks for the port and the health endpoint in the source code.
func (a *App) inspectServer(r repo) {
	if a.web == "" && len(a.workers) == 0 {
		a.web, a.usesPort = "./start", true
		a.Notes = append(a.Notes, "No start command was found. Set deploy.run to the command that starts the server on $PORT.")
	}
	if a.web == "" {
		return
	}
	code := r.sources(".go", ".js", ".mjs", ".cjs", ".ts", ".py", ".rb", "")
	_, a.health = r.find(code, `(?i:(?:get|route|handle(?:func)?)[( ]+|(?:url|path|pathname) *===? *)["'`+"`"+`](?:GET )?(/(?:healthz|health|up))["'`+"`"+`]`)
	a.plainTCP = a.health == "" && r.servesPlainTCP(code)
	a.detectPort(r, code)
}

var notInNameRE = lazyregexp.New(`[^a-z0-9]+`)

// Name makes an app's name from a directory's.
func Name(dir string) string {
	name := notInNameRE().ReplaceAllString(strings.ToLower(dir), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), 63)], "-"), "app")
}
