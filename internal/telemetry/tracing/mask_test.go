package tracing

import (
	"net/http"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestHeaderRepeatedByTheCollectorIsMasked(t *testing.T) {
	answer := canned{status: http.StatusOK, body: `{"partialSuccess":{"rejectedSpans":"1","errorMessage":"unknown team open-sesame"}}`}
	c := &Collector{URL: "http://collector.example", Headers: map[string]string{"X-Team": "open-sesame"}, Transport: answer}
	if _, err := c.post(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "unknown team "+starling.Mask) {
		t.Errorf("got %v", err)
	}
}
