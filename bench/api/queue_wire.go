package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxAnswerBytes = 1 << 20

// wire is one client's own connection: as with pgbench, the load should cost little.
type wire struct {
	rig.Connection
	buf []byte
}

// post sends a JSON body and decodes the answer's into out, if that is not nil. Errors
// wrap starling.ErrUnavailable where another try may help.
func (w *wire) post(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	w.buf = fmt.Appendf(w.buf[:0], "POST %s HTTP/1.1\r\nHost: starling\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", path, len(body))
	w.buf = append(w.buf, body...)
	var status int
	var answer []byte
	_, err = w.Exchange(ctx, w.buf, func(res *http.Response) (err error) {
		status = res.StatusCode
		answer, err = io.ReadAll(io.LimitReader(res.Body, maxAnswerBytes))
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("POST %s: %w", path, errors.Join(starling.ErrUnavailable, err))
	case status >= 300:
		var p rpc.Problem
		if json.Unmarshal(answer, &p) == nil && (p.Kind == "unavailable" || p.Kind == "not_leader") {
			return fmt.Errorf("POST %s: %w: %s", path, starling.ErrUnavailable, p.Detail)
		}
		return fmt.Errorf("POST %s: status %d: %.300s", path, status, answer)
	case out == nil:
		return nil
	}
	return json.Unmarshal(answer, out)
}
