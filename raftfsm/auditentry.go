package raftfsm

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of an entry.
const (
	maxAuditChanges     = 256 // changes and events together
	maxAuditChangeBytes = 512 << 10
)

// Audited reports whether commands of a type get an audit entry. All do, except the servers' internal bookkeeping.
func Audited(t Type) bool {
	return !slices.Contains([]Type{
		TypeCheckpoint, TypeJudge, TypePlaced, TypeArtifactPlaced, TypeJobLease, TypeHookLease, TypeLogStored, TypeSwept, TypeStoreAdvance, TypeSinkProgress,
		TypeMirror, TypeRegionUpsert, TypeHistoryArchive, TypeHistoryImport, TypeAuditNote, TypeAuditAppend, TypeAuditStreamSent, TypeSchedulesUpdate,
	}, t)
}

// auditedTable reports whether audit entries include changes to a table.
func auditedTable(table string) bool {
	switch table {
	case tableHomes, tableHistory, tableBuilds, tablePlaced, tableAuditBlocks:
		return false
	}
	return slices.Contains(stored(), table)
}

// recorded is a row of any table.
type recorded interface{ record() any }

func (r *row[T]) record() any { return r.rec }

// audit writes the audit entry of the command that was just applied. It reads the transaction's undo log, so
// transitions need no audit code.
func (t *tx) audit(c *Command, res *Result) {
	if c.By == nil || t.auditTrail() == nil {
		return
	}
	e := &starling.AuditEntry{At: t.now, Action: string(c.Type), Outcome: starling.AuditDone, Actor: c.Actor, AuditCaller: *c.By}
	apps, room := map[string]bool{}, maxAuditChangeBytes
	if res.Deployment != nil {
		apps[res.Deployment.App] = true
	}
	for _, u := range t.undo {
		event, _ := u.now.(*row[starling.Event])
		switch {
		case !auditedTable(u.table), u.unaudited, u.table == tableEvents && event == nil:
		case len(e.Changes)+len(e.Events) >= maxAuditChanges:
			e.Omitted++
		case event != nil:
			apps[event.rec.App] = true
			e.Events = append(e.Events, starling.AuditText(words(event.rec.Type, event.rec.Deployment, event.rec.Detail)))
		default:
			ch, app, err := u.describe()
			apps[app] = true
			if size := len(ch.Before) + len(ch.After); err != nil || size > room {
				e.Changes = append(e.Changes, starling.AuditChange{Kind: ch.Kind, Name: ch.Name})
				e.Omitted++
			} else if size > 0 {
				e.Changes, room = append(e.Changes, ch), room-size
			}
		}
	}
	if delete(apps, ""); len(apps) == 1 {
		e.App = slices.Collect(maps.Keys(apps))[0]
	}
	if c.Type == TypeTakeover && res.Takeover != nil {
		e.Follows = t.auditMarks(res.Takeover.From)
	}
	t.write(e)
}

func words(all ...string) string {
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}

// describe returns the audit form of a write, and the app that the record belongs to.
func (u change) describe() (ch starling.AuditChange, app string, err error) {
	var sides [2]fields
	var whole fields
	for i, r := range []any{u.before, u.now} {
		if r != nil {
			sides[i], _ = auditValue(reflect.ValueOf(r.(recorded).record()), "").(fields)
			whole = sides[i]
		}
	}
	field := func(name string) string {
		s, _ := whole[name].(maskedText)
		return string(s)
	}
	ch.Kind, ch.Name = u.table, cmp.Or(field("id"), field("name"), field("digest"), field("chain"), field("app"))
	if app = field("app"); u.table == tableApps {
		app = ch.Name
	}
	if dropCommon(sides[0], sides[1]); len(sides[0])+len(sides[1]) == 0 {
		return ch, app, nil
	}
	if sides[0] != nil {
		ch.Before, err = json.Marshal(sides[0])
	}
	if sides[1] != nil && err == nil {
		ch.After, err = json.Marshal(sides[1])
	}
	return ch, app, err
}

// Values are compared as they are and masked when they are written, so an entry shows that a secret has changed.
type (
	fields     map[string]any
	maskedText string
	hidden     struct{ value any }
)

func (s maskedText) MarshalText() ([]byte, error) { return []byte(starling.MaskTokens(string(s))), nil }
func (hidden) MarshalText() ([]byte, error)       { return []byte(starling.Mask), nil }

func dropCommon(a, b fields) {
	for name, value := range a {
		x, _ := value.(fields)
		y, _ := b[name].(fields)
		if reflect.DeepEqual(value, b[name]) {
			delete(a, name)
			delete(b, name)
		} else if x != nil && y != nil {
			dropCommon(x, y)
		}
	}
}

// auditValue returns a field's value for an audit entry. It masks bytes, and digests that are not known to be public,
// so that new record types are safe by default.
func auditValue(v reflect.Value, name string) any {
	kind := v.Kind()
	if kind == reflect.Pointer || kind == reflect.Interface {
		if v.IsNil() {
			return nil
		}
		return auditValue(v.Elem(), name)
	}
	list := kind == reflect.Slice || kind == reflect.Array
	switch {
	case v.Type() == reflect.TypeFor[starling.Digest]() && slices.Contains([]string{"artifact", "digest", "previous", "plan", "log"}, name):
		return maskedText(v.Interface().(starling.Digest).String())
	case list && v.Type().Elem().Kind() == reflect.Uint8, kind == reflect.String && secretName(name):
		return hidden{v.Interface()}
	case kind == reflect.String:
		return maskedText(v.String())
	case v.Type().Implements(reflect.TypeFor[encoding.TextMarshaler]()):
	case list:
		out := make([]any, v.Len())
		for i := range out {
			out[i] = auditValue(v.Index(i), name)
		}
		return out
	case kind == reflect.Map:
		out := fields{}
		for k, value := range v.Seq2() {
			key := fmt.Sprint(k)
			out[key] = auditValue(value, strings.ToLower(key))
		}
		return out
	case kind == reflect.Struct:
		return auditFields(v, fields{})
	}
	return v.Interface()
}

// auditFields adds a struct's fields to out under their JSON names. It omits nil and empty values alike, because a
// snapshot does not preserve the difference.
func auditFields(v reflect.Value, out fields) fields {
	for i := range v.NumField() {
		value := v.Field(i)
		if k := value.Kind(); value.IsZero() || (k == reflect.Slice || k == reflect.Map) && value.Len() == 0 {
			continue
		}
		f := v.Type().Field(i)
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case !f.IsExported() || name == "-":
		case name == "evicted" || name == "dollar_escapes": // stored audit entries do not cover these
		case name == "unreachable_regions" || f.Type == reflect.TypeFor[*starling.RollbackSummary](): // likewise; the summary arrives in mirrors
		case name == "passed_waves" || name == "skipped_hooks": // these arrive in mirrors at any level too
		case f.Tag.Get("audit") == "-": // a field that needs no level
		case f.Anonymous && name == "" && value.Kind() == reflect.Struct:
			auditFields(value, out)
		default:
			x := auditValue(value, name)
			if inner, ok := x.(fields); !ok || len(inner) > 0 || value.Kind() == reflect.Pointer {
				out[cmp.Or(name, f.Name)] = x
			}
		}
	}
	return out
}

func secretName(name string) bool {
	return slices.ContainsFunc([]string{"secret", "password", "hash", "_token", "api_key"}, func(end string) bool { return strings.HasSuffix(name, end) })
}
