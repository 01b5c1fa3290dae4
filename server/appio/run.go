package appio

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const maxRunTries = 5 // machines checked to find one where the app is healthy

// RunBeside implements httpapi.AppIO. The home region records the actor and the program before the command starts.
func (s *Service) RunBeside(ctx context.Context, actor, app string, ask starling.RunRequest, stdin io.Reader) (read func(tell func(starling.RunEvent) error) error, err error) {
	if err := ask.Check(); err != nil {
		return nil, err
	}
	target, err := s.subjectOf(app)
	if err != nil {
		return nil, err
	}
	if ask.AuthorizedFor != nil && !ask.AuthorizedFor.Same(target.identity) {
		return nil, errReplaced(app)
	}
	found, _, _, err := s.machinesOf(ctx, app, cmp.Or(ask.Process, starling.MainProcess), ask.Region, ask.Machine)
	if err != nil {
		return nil, err
	}
	at, err := s.chooseMachine(ctx, target, found, ask.Machine != "")
	if err != nil {
		return nil, err
	}
	_, err = s.replica.Propose(ctx, actor, raftfsm.TypeAppRan, raftfsm.AppRan{App: app, Program: ask.Program(), Region: at.region, Machine: at.machine})
	if err != nil {
		return nil, err
	}
	line, err := json.Marshal(ask)
	if err != nil {
		return nil, fmt.Errorf("run: %w", err)
	}
	body := io.Reader(bytes.NewReader(append(line, '\n')))
	if stdin != nil {
		body = io.MultiReader(body, stdin)
	}
	lines, err := s.askMachine(ctx, target, at, rpc.RouteMachineRun, rpc.MachineQuery(at.machine, app), body)
	if err != nil {
		return nil, err
	}
	return func(tell func(starling.RunEvent) error) error {
		defer lines.Close()
		for {
			var e starling.RunEvent
			if err := lines.Next(&e); err != nil {
				if errors.Is(err, io.EOF) {
					err = io.ErrUnexpectedEOF
				}
				return fmt.Errorf("lost the connection to machine %s: %w: %w", at, starling.ErrUnavailable, err)
			}
			if err := tell(e); err != nil || e.Ended != nil {
				return err
			}
		}
	}, nil
}

// chooseMachine returns a machine on which the app is healthy, or the named one if the app runs there at all.
func (s *Service) chooseMachine(ctx context.Context, app *subject, found []machineRef, named bool) (machineRef, error) {
	rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	var failed error
	for _, at := range found[:min(len(found), maxRunTries)] {
		state, err := s.appState(ctx, app, at)
		switch {
		case err != nil:
		case state.Deployment != "" && (state.Well || named):
			return at, nil
		case state.Deployment == "":
			err = starling.Advise(fmt.Errorf("app %s is not running on machine %s: %w", app.name, at, starling.ErrConflict), "starling status shows what is running; starling app start %s starts a stopped app", app.name)
		default:
			err = starling.Advise(fmt.Errorf("app %s is unhealthy on machine %s: %s: %w", app.name, at, state.Reason, starling.ErrConflict), "specify a machine to run it there anyway")
		}
		if ctx.Err() != nil {
			return machineRef{}, ctx.Err()
		}
		if _, told := errors.AsType[*starling.Advised](err); failed == nil || told {
			failed = err
		}
	}
	return machineRef{}, failed
}

func (s *Service) appState(ctx context.Context, app *subject, at machineRef) (rpc.AppState, error) {
	return s.queryState(ctx, app, at, rpc.MachineQuery(at.machine, app.name))
}

func (s *Service) queryState(ctx context.Context, app *subject, at machineRef, q url.Values) (rpc.AppState, error) {
	var state rpc.AppState
	lines, err := s.askMachine(ctx, app, at, rpc.RouteMachineApp, q, nil)
	if err != nil {
		return state, err
	}
	defer lines.Close()
	if err := lines.Next(&state); err != nil {
		return state, err
	}
	return state, s.checkRunning(app, at, state)
}
