package tracing

import (
	"encoding/json"
	"log/slog"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// OTLP's JSON is that of protobuf, with 64-bit numbers as strings, but has IDs in hex and enumerations as numbers.
const (
	kindInternal = 1
	statusError  = 2
)

type wireSpan struct {
	TraceID      string     `json:"traceId"`
	SpanID       string     `json:"spanId"`
	ParentSpanID string     `json:"parentSpanId,omitempty"`
	Name         string     `json:"name"`
	Kind         int        `json:"kind"`
	Start        int64      `json:"startTimeUnixNano,string"`
	End          int64      `json:"endTimeUnixNano,string"`
	Attributes   []wireAttr `json:"attributes,omitempty"`
	Status       wireStatus `json:"status,omitzero"`
}

type wireStatus struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

type object map[string]any

type wireAttr struct {
	Key   string `json:"key"`
	Value object `json:"value"`
}

// wireAttrs converts attributes to OTLP, prefixing their keys and omitting empty strings.
func wireAttrs(prefix string, attrs []slog.Attr) (out []wireAttr) {
	for _, a := range attrs {
		switch v := a.Value; {
		case v.Kind() == slog.KindInt64:
			out = append(out, wireAttr{prefix + a.Key, object{"intValue": strconv.FormatInt(v.Int64(), 10)}})
		case v.Kind() == slog.KindBool:
			out = append(out, wireAttr{prefix + a.Key, object{"boolValue": v.Bool()}})
		case v.String() != "":
			out = append(out, wireAttr{prefix + a.Key, object{"stringValue": starling.Clip(v.String(), maxTextBytes)}})
		}
	}
	return out
}

// encode returns an ExportTraceServiceRequest.
func encode(resource []wireAttr, spans []wireSpan) ([]byte, error) {
	return json.Marshal(object{"resourceSpans": []object{{
		"resource":   object{"attributes": resource},
		"scopeSpans": []object{{"scope": object{"name": "starling"}, "spans": spans}},
	}}})
}

// wireResponse is an ExportTraceServiceResponse.
type wireResponse struct {
	PartialSuccess struct {
		Rejected json.Number `json:"rejectedSpans"`
		Message  string      `json:"errorMessage"`
	} `json:"partialSuccess"`
}
