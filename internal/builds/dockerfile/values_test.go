package dockerfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestInstructionsKnowTheArgumentsThatTheyUseFirst(t *testing.T) {
	f, err := Parse([]byte(`ARG G=global
FROM scratch AS a
ENV E=1
ARG E=2 A B=b G
COPY a /
LABEL x=$B y=${G:-z}
FROM a
CMD ["a"]
RUN a
ARG H=h
COPY <<E /
E
RUN b`), Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, in := range f.Instructions() {
		if len(in.Values) > 0 || in.HidesEnv || in.ExecForm {
			got = append(got, fmt.Sprint(in.Line, in.Values, in.HidesEnv, in.ExecForm))
		}
	}
	if want := "4 [] true false, 6 [B=b G=global] false false, 8 [] false true, 9 [E=2 A] false false, 11 [H=h] false false"; strings.Join(got, ", ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
	}
}

func TestUnusedArgumentsAreBounded(t *testing.T) {
	for n, want := range map[int]int{256: 0, 257: 257} {
		f, err := Parse([]byte("FROM scratch\nARG"+strings.Repeat(" A", n)+"\nUSER 1"), Options{})
		if err != nil || len(f.Target.Instructions[2].Values) != want {
			t.Errorf("%d arguments: %v", n, err)
		}
	}
}
