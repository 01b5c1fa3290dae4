package scaffold

import (
	"strings"
	"testing"
)

const djangoBase = "BASE_DIR = Path(__file__).resolve().parent.parent\n"

func djangoApp(settings string) files {
	return files{"requirements.txt": "", "manage.py": "", "shop/wsgi.py": "get_wsgi_application()", "shop/settings.py": settings}
}

func TestDjangoStaticFiles(t *testing.T) {
	const oldBase = "BASE_DIR = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))\n"
	for _, c := range []struct{ base, url, root, want string }{
		{djangoBase, `"static/"`, `BASE_DIR / "staticfiles"`, "/static=staticfiles"},
		{djangoBase, `'/a/b/'  # for nginx`, `str(BASE_DIR / 'var' / 'static')`, "/a/b=var/static"},
		{oldBase, `"/static/"`, `os.path.join(BASE_DIR, "static")`, "/static=static"},
		{oldBase, `"/static/"`, `os.path.join(BASE_DIR, "var", "static/")`, "/static=var/static"},
		{"", `"/static/"`, `"staticfiles"`, "/static=staticfiles"},
		{"BASE_DIR = Path(__file__).resolve().parent\n", `"static/"`, `BASE_DIR / "s"`, "/static=shop/s"},
		{"BASE_DIR = Path(__file__).parents[1]\n", `"static/"`, `BASE_DIR.joinpath("s")`, "/static=s"},
		{djangoBase, `"https://cdn.example/static/"`, `BASE_DIR / "s"`, ""},
		{djangoBase, `"//cdn.example/"`, `BASE_DIR / "s"`, ""},
		{djangoBase, `env("URL")`, `BASE_DIR / "s"`, ""},
		{djangoBase, `"static/"`, `"/var/www/static"`, ""},
		{djangoBase, `"static/"`, `BASE_DIR / "/var/www"`, ""},
		{djangoBase, `"static/"`, `BASE_DIR.parent / "s"`, ""},
		{djangoBase, `"static/"`, `BASE_DIR`, ""},
		{djangoBase, `"static/"`, `BASE_DIR / "shop"`, ""},
		{djangoBase, `"static/"`, `os.getenv("ROOT", "s")`, ""},
		{djangoBase, `"static/"`, `BASE_DIR / "s" if DEBUG else "t"`, ""},
		{djangoBase, `"static/"`, "BASE_DIR / 's'\nif not DEBUG:\n    STATIC_ROOT = '/srv'", ""},
		{"BASE_DIR = BASE_DIR\n", `"static/"`, `BASE_DIR / "s"`, ""},
		{"", `"static/"`, `BASE_DIR / "s"`, ""},
	} {
		a := detect(t, djangoApp(c.base+"STATIC_URL = "+c.url+"\nSTATIC_ROOT = "+c.root+"\n"), "")
		expectFolders(t, a, "", c.want)
		if remarked := strings.Contains(strings.Join(a.Remarks, " "), "deploy.assets"); remarked != (c.want == "") {
			t.Errorf("with %s and %s, the remarks are %q", c.url, c.root, a.Remarks)
		}
	}
}

func TestDjangoSettingsInAPackage(t *testing.T) {
	f := djangoApp("")
	f["shop/settings/base.py"] = "BASE_DIR = Path(__file__).resolve().parent.parent.parent\r\nSTATIC_URL = 'static/'\r\n"
	f["shop/settings/production.py"] = "from .base import *\nSTATIC_ROOT = BASE_DIR / 'staticfiles'"
	expectFolders(t, detect(t, f, ""), "", "/static=staticfiles")
}

func TestDjangoWithoutStaticRootGetsNoRemark(t *testing.T) {
	a := detect(t, djangoApp(`STATIC_URL = "static/"`), "")
	if expectFolders(t, a, "", ""); len(a.Remarks) > 0 {
		t.Errorf("got %q", a.Remarks)
	}
}
