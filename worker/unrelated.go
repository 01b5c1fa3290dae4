package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// errUnrelatedPush ends the job of a push that must leave the app as it is. See rpc.Pin.
var errUnrelatedPush = errors.New(buildinputs.UnrelatedPush)

// checkPin returns errUnrelatedPush if deploying the selected commit would only undo an earlier decision. pin may be nil.
func (s *selection) checkPin(ctx context.Context, pin *rpc.Pin) error {
	if pin == nil || len(s.pathspecs) == 0 {
		return nil
	}
	previous, err := s.previousHead(ctx, pin)
	if err != nil {
		return err
	}
	if unchanged, err := s.sameAs(ctx, previous); !unchanged {
		return err
	}
	if current, err := s.sameAs(ctx, pin.Chosen); current || err != nil {
		return err
	}
	return errUnrelatedPush
}

// previousHead returns the newest commit of the branch that the app was given before, or "".
func (s *selection) previousHead(ctx context.Context, pin *rpc.Pin) (string, error) {
	var said prefixBuffer
	_, err := s.git.call(ctx, gitCall{repo: s.mirror, output: &said}, "rev-list", "--first-parent", "--skip=1", "--max-count=10000", s.sha)
	if err != nil {
		return "", err
	}
	newestManual := ""
	for id := range strings.FieldsSeq(said.lines()) {
		if id == pin.Pushed {
			return cmp.Or(newestManual, id), nil
		}
		if newestManual == "" && slices.Contains(pin.Manual, id) {
			newestManual = id
		}
	}
	return cmp.Or(pin.Pushed, newestManual), nil // after a force push, or for the first push
}
