package promquery

import (
	"net/http"
	"strings"
	"testing"
)

func FuzzDecode(f *testing.F) {
	f.Add(http.StatusOK, []byte(`{"status":"success","data":{"resultType":"vector","result":[{"metric":{"job":"a"},"value":[1,"0.5"]}]}}`))
	f.Add(http.StatusOK, []byte(`{"status":"success","warnings":["PromQL info: x"],"data":{"resultType":"scalar","result":[1,"NaN"]}}`))
	f.Add(http.StatusBadRequest, []byte(`{"status":"error","errorType":"bad_data","error":"parse error"}`))
	f.Fuzz(func(t *testing.T, status int, body []byte) {
		if got, err := decode(status, body, strings.Clone); err == nil && (status != http.StatusOK || len(got) > maxSeries) {
			t.Errorf("status %d gives %d series", status, len(got))
		}
	})
}
