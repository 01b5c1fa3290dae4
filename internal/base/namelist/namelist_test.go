package namelist

import "testing"

func TestOmittedNamesAreCounted(t *testing.T) {
	names := []string{"a", "b", "c"}
	for _, c := range [][2]string{
		{First(names, 3), "a, b, c"}, {First(names, 9), "a, b, c"}, {First(names, 2), "a, b and 1 more"}, {Of(names, 9), "a, b, c and 6 more"}, {Of(names, 0), "a, b, c"}, {Of(nil, 2), ""},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
