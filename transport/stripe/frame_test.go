package stripe

import (
	"bytes"
	"testing"
)

// Whatever is accepted as a frame is encoded to the same bytes again.
func FuzzReadFrame(f *testing.F) {
	for kind, size := range map[byte]int{frameData: 100, frameCredit: 0, frameFin: 0, frameAck: 0} {
		var b bytes.Buffer
		if err := newFrame(header{kind: kind, stream: 4, value: 1 << 33}, size).write(&b, status{16, 256, 65}); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := readFrame(bytes.NewReader(data))
		if err != nil {
			return
		}
		var b bytes.Buffer
		if err := got.write(&b, got.status); err != nil || !bytes.HasPrefix(data, b.Bytes()) {
			t.Fatalf("%x was encoded as %x: %v", data, b.Bytes(), err)
		}
	})
}
