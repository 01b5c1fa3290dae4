package rawenvelope

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func FuzzAgreesWithJSON(f *testing.F) {
	for _, rest := range []string{
		`YQ=="}`, `YWJj","other":1}`, `"}`, `YR=="}`, `YQ"}`, "YW\n\n\n\nJj\"}", `YW\nJj"}`, `YW\/j"}`, `YQ==`, `YQ=="`, `YQ==\""}`,
		`YQ==","payload":"Yg=="}`, `YQ==","PAYLOAD":null}`, `YQ==","payloadType":"u"}`,
	} {
		for _, kind := range []string{"t", "", `t\`, `t\"`, `t","x":{"y":"`} {
			f.Add([]byte(`{"payloadType":"` + kind + `","payload":"` + rest))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var got, want struct {
			PayloadType string
			Payload     []byte
			Other       int
		}
		err, wantErr := Unmarshal(b, &got, &got.Payload), json.Unmarshal(b, &want)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %v, %v; want %v, %v", b, got, err, want, wantErr)
		}
		head, text, tail := Split(b)
		if payload, ok := Decode(text); ok && !bytes.Equal(Join(head, payload, tail), b) {
			t.Errorf("%q is not rebuilt", b)
		}
	})
}
