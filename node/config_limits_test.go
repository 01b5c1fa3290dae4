package node

import "testing"

func TestMoreCoresAreGivenMoreToDo(t *testing.T) {
	bytesPerSecond := func(cores int) float64 { // from one peer at most
		c, s := Config{Limits: &LimitsBlock{Cores: cores}}, settings{onlyMachine: true}
		for _, read := range []func(*settings) error{c.readLimits, c.readTuning} {
			if err := read(&s); err != nil {
				t.Fatal(err)
			}
		}
		if s.cores != cores || s.streamWindowBytes > 4<<20 {
			t.Errorf("given %d cores: %d, with a window of %d bytes", cores, s.cores, s.streamWindowBytes)
		}
		return float64(s.streamWindowBytes) / s.receiveCoalesce.Seconds()
	}
	one := bytesPerSecond(1)
	for _, cores := range []int{2, 4, 16} {
		if got := bytesPerSecond(cores); got < one*float64(cores) {
			t.Errorf("%d cores may take %.1f times the bytes of one", cores, got/one)
		}
	}
}

func TestExplicitStreamWindowIsFixed(t *testing.T) {
	for text, wantBytes := range map[string]int{"": 128 << 10, "1MiB": 1 << 20} {
		c, s := Config{Tuning: &TuningBlock{StreamWindow: text}}, settings{onlyMachine: true, cores: 1}
		if err := c.readTuning(&s); err != nil {
			t.Fatal(err)
		}
		if s.streamWindowBytes != wantBytes || s.adaptiveWindow != (text == "") {
			t.Errorf("stream_window %q: %d bytes, adaptive %t", text, s.streamWindowBytes, s.adaptiveWindow)
		}
	}
}
