package hclfile

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/zclconf/go-cty/cty"
)

type collections struct {
	List   []string            `hcl:"list,optional"`
	Lists  *[][]string         `hcl:"lists,optional"`
	Groups map[string][]string `hcl:"groups,optional"`
	Ports  map[string]int      `hcl:"ports,optional"`
	Parts  []collections       `hcl:"part,block"`
}

func TestDecodeBodyAgreesWithLibrary(t *testing.T) {
	values := `[] {} null 1 x [1,"a",true] [null] [x] [[],[1]] [[1],2] [[1],null] {a=[1]} {a=[]} {a="1"} {a="b"} {a=null} true?[1]:[]`
	for _, field := range []string{"list", "lists", "groups", "ports"} {
		for value := range strings.FieldsSeq(values) {
			f, err := Parse("f", []byte("part {\n"+field+" = "+value+"\n}"))
			if err != nil {
				t.Fatal(err)
			}
			var got, want collections
			gotErr, wantErr := DecodeBody(f.Body, &got).Error(), gohcl.DecodeBody(f.Body, nil, &want).Error()
			if gotErr != wantErr || !reflect.DeepEqual(got, want) {
				t.Errorf("%s = %s: got %v, %s; want %v, %s", field, value, got, gotErr, want, wantErr)
			}
		}
	}
}

func TestLibraryGetsConvertedLists(t *testing.T) {
	var file struct {
		Part struct {
			List []string `hcl:"list"`
			Body hcl.Body `hcl:",body"`
		} `hcl:"part,block"`
	}
	if _, err := Decode("f", []byte(`part { list = [1, "a"] }`), &file); err != nil {
		t.Fatal(err)
	}
	content, diags := file.Part.Body.Content(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "list"}}})
	if v, more := content.Attributes["list"].Expr.Value(nil); !v.Type().Equals(cty.List(cty.String)) {
		t.Errorf("got %#v: %v", v, diags.Extend(more))
	}
}

func TestQuadraticConstructsAreBounded(t *testing.T) {
	many := strings.Repeat
	for text, want := range map[string]string{
		"a = true ? [" + many(`"a",`, 4900) + "] : []":                "<nil>",
		"a = " + many("false ? 1 : ", 900) + "2":                      "<nil>",
		"a = [for x in [" + many("1,", 6000) + "] : x > 0 ? x : 0]":   "<nil>",
		"a = true ? [" + many("1,", 5100) + "] : []":                  "Conditionals are too large",
		"a = [for x in [[" + many("1,", 5100) + "]] : true ? x : []]": "Conditionals are too large",
		"a = <<E\n" + many("echo $A\n", 1000) + "E\n":                 "<nil>",
		"a = <<E\n" + many("a\n", 20_000) + "E\n":                     "7,000 lines",
		`a = "` + many("$a", 20_000) + `"`:                            "7,000 lines",
		"a = " + many("1", 10_001):                                    "10000 digits",
		"a = 2 * 1e9999999":                                           "10,000 digits",
		"a = x" + many("[x]", 3000):                                   "2,000 indexes",
		"a = 1 /* /*":                                                 "f:1,7: the comment is not closed",
		`a = "b/*" /* c */ # /*`:                                      "<nil>",
	} {
		if _, err := Parse("f", []byte(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.40q: got %v, want %s", text, err, want)
		}
	}
}

func BenchmarkDecode(b *testing.B) {
	for _, c := range []struct{ name, file, item string }{
		{"list", "list = [%s]", `"%d",`}, {"lists", "lists = [%s]", `["%d"],`}, {"object", "groups = {%s}", `a%d = ["a"],`},
		{"json", `{"list": [%s""]}`, `"%d",`}, {"blocks", "%s", "part {} # %d\n"},
		{"arguments", "list = true ? [] : [\"a${f(%s)}\"]", "%d,"},
	} {
		for _, n := range []int{6000, 60_000} {
			var items []byte
			for i := range n {
				items = fmt.Appendf(items, c.item, i)
			}
			b.Run(fmt.Sprint(c.name, "/", n), func(b *testing.B) {
				for b.Loop() {
					if _, err := Decode("f", fmt.Appendf(nil, c.file, items), new(collections)); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
