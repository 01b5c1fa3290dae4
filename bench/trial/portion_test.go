package trial

import "testing"

func TestAPortionIsAShareOrASize(t *testing.T) {
	for text, want := range map[string]int64{"5%": 5e6, "0%": 0, "100%": 100e6, "20MB": 20e6, "1KiB": 1024, "1GB": 100e6} {
		var p, again Portion
		if err := p.Set(text); err != nil || p.Of(100e6) != want {
			t.Errorf("%s of 100 MB: %d, %v", text, p.Of(100e6), err)
		}
		if err := again.Set(p.String()); err != nil || again != p {
			t.Errorf("%s is written as %s: %v", text, &p, err)
		}
	}
	for _, text := range []string{"0.05", "5", "101%", "-1MB", "some", ""} {
		if err := new(Portion).Set(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
