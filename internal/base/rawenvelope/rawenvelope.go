// Package rawenvelope separates the payload of a DSSE envelope from the rest without parsing its JSON, which would
// take longer than verifying the signature. It checks no signature.
package rawenvelope

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
)

const (
	beforeType    = `{"payloadType":"`
	beforePayload = `","payload":"`
)

// Split cuts an envelope before and after the base64 text of its payload. The parts share its memory. For an envelope
// that does not begin as those of package artifact do, head is all of it.
func Split(envelope []byte) (head, text, tail []byte) {
	rest, ok := bytes.CutPrefix(envelope, []byte(beforeType))
	if ok {
		rest, ok = bytes.CutPrefix(rest[max(0, bytes.IndexAny(rest, `"\`)):], []byte(beforePayload))
	}
	end := bytes.IndexByte(rest, '"')
	if !ok || end < 0 {
		return envelope, nil, nil
	}
	return envelope[:len(envelope)-len(rest)], rest[:end], rest[end:]
}

// Decode returns the payload for a text from Split. It returns false if there is none, or if Join would not reproduce
// the text.
func Decode(text []byte) ([]byte, bool) {
	payload, err := base64.StdEncoding.Strict().AppendDecode(nil, text)
	return payload, err == nil && len(text) > 0 && base64.StdEncoding.EncodedLen(len(payload)) == len(text)
}

// Join reverses Split and Decode.
func Join(head, payload, tail []byte) []byte {
	out := make([]byte, 0, len(head)+base64.StdEncoding.EncodedLen(len(payload))+len(tail))
	return append(base64.StdEncoding.AppendEncode(append(out, head...), payload), tail...)
}

// Unmarshal is json.Unmarshal into the struct v. payload must point to its field for the key "payload".
func Unmarshal(envelope []byte, v any, payload *[]byte) error {
	head, text, tail := Split(envelope)
	if decoded, ok := Decode(text); ok {
		*payload = decoded
		envelope = slices.Concat(head[:len(head)-len(beforePayload)], tail)
	}
	return json.Unmarshal(envelope, v)
}
