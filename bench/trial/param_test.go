package trial

import (
	"maps"
	"testing"
)

func TestOptionalParametersAreRecordedOnlyIfSet(t *testing.T) {
	s := New("example", "")
	for _, name := range []string{"always", "unset", "set"} {
		s.Params.Int(name, 1, "")
	}
	Optional(s.Params, "unset", "set")
	if err := s.Set("set", "2"); err != nil {
		t.Fatal(err)
	}
	if got, want := parameters(s.Params), (map[string]string{"always": "1", "set": "2"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
