package swarm

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// Record is one Step: what went in and what came out. A list of them, from New on,
// is a trace that Replay can check. Its JSON form is one object.
type Record struct {
	At      time.Duration
	Event   Event
	Effects []Effect
}

type tagged struct {
	Type string          `json:"type"`
	Data json.RawMessage `json:"data"`
}

type recordJSON struct {
	At      time.Duration `json:"at"` // ns
	Event   tagged        `json:"event"`
	Effects []tagged      `json:"effects,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (r Record) MarshalJSON() ([]byte, error) {
	out := recordJSON{At: r.At}
	var err error
	if out.Event, err = tag(r.Event); err != nil {
		return nil, err
	}
	for _, e := range r.Effects {
		t, err := tag(e)
		if err != nil {
			return nil, err
		}
		out.Effects = append(out.Effects, t)
	}
	return json.Marshal(out)
}

func tag(v any) (tagged, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return tagged{}, fmt.Errorf("trace: %T: %w", v, err)
	}
	return tagged{Type: reflect.TypeOf(v).Name(), Data: b}, nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *Record) UnmarshalJSON(b []byte) error {
	var in recordJSON
	if err := json.Unmarshal(b, &in); err != nil {
		return err
	}
	r.At, r.Effects = in.At, nil
	var err error
	if r.Event, err = decodeEvent(in.Event); err != nil {
		return err
	}
	for _, t := range in.Effects {
		e, err := decodeEffect(t)
		if err != nil {
			return err
		}
		r.Effects = append(r.Effects, e)
	}
	return nil
}

func decodeEvent(t tagged) (Event, error) {
	return untag[Event](t, Begin{}, End{}, Members{}, Origins{}, PeerUp{}, PeerDown{}, PeerHas{},
		Answered{}, FetchProgress{}, Pending{}, Got{}, Held{}, Lost{}, Failed{}, Load{}, Tick{})
}

func decodeEffect(t tagged) (Effect, error) {
	return untag[Effect](t, Connect{}, Disconnect{}, Fetch{}, FetchRun{}, Relay{}, CancelFetch{}, Announce{}, Done{}, Distrust{}, WakeAt{})
}

// untag decodes t as the one of the types that it names.
func untag[T any](t tagged, types ...T) (out T, _ error) {
	for _, zero := range types {
		if typ := reflect.TypeOf(zero); typ.Name() == t.Type {
			v := reflect.New(typ)
			if err := json.Unmarshal(t.Data, v.Interface()); err != nil {
				return out, fmt.Errorf("trace: %s: %w", t.Type, err)
			}
			reflect.ValueOf(&out).Elem().Set(v.Elem())
			return out, nil
		}
	}
	return out, fmt.Errorf("trace: unknown type %.40q", t.Type)
}

// Replay feeds a trace to a new Peer and returns an error at the first step whose
// effects are not the recorded ones.
func Replay(cfg Config, trace []Record) error {
	p := New(cfg)
	for i, r := range trace {
		got := p.Step(r.At, r.Event)
		if len(got) == 0 && len(r.Effects) == 0 {
			continue
		}
		if !reflect.DeepEqual(got, r.Effects) {
			return fmt.Errorf("trace: step %d, %T at %s: effects %+v, recorded %+v", i, r.Event, r.At, got, r.Effects)
		}
	}
	return nil
}
