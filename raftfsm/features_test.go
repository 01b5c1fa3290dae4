package raftfsm

import (
	"fmt"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// emptyPayloads has the payload type of every command.
var emptyPayloads = map[Type]any{
	TypeAuditEnable:       starling.AuditRetention{},
	TypeAuditNote:         AuditNotes{},
	TypeAuditAppend:       AuditBlock{},
	TypeAuditPrune:        struct{}{},
	TypeAuditStreamCreate: AuditStream{},
	TypeAuditStreamDelete: AuditStream{},
	TypeAuditStreamSent:   AuditStream{},
	TypeBuildsExpire:      BuildsExpire{},
	TypeAppApply:          AppApply{},
	TypeSubmit:            Submit{},
	TypeStart:             Start{},
	TypePlaced:            Placed{},
	TypeAdvance:           Advance{},
	TypeWave:              Wave{},
	TypeWiden:             Widen{},
	TypeCheckpoint:        Checkpoint{},
	TypeFinish:            Finish{},
	TypeApprove:           Approve{},
	TypePause:             Pause{},
	TypePromote:           Promote{},
	TypeIgnoreFreeze:      IgnoreFreeze{},
	TypeJudge:             Judge{},
	TypeIgnoreMetrics:     IgnoreMetrics{},
	TypeWatchFail:         Revert{},
	TypeUnhealthy:         Unhealthy{},
	TypeJobLease:          JobLease{},
	TypeJobRequeue:        JobRequeue{},
	TypeJobComplete:       JobComplete{},
	TypeJobFail:           JobFail{},
	TypeArtifactRegister:  ArtifactRegister{},
	TypeArtifactPlaced:    ArtifactPlaced{},
	TypeRegionUpsert:      RegionUpsert{},
	TypeRegionRemove:      RegionRemove{},
	TypeMirror:            Mirror{},
	TypeTokenBootstrap:    TokenBootstrap{},
	TypeTokenCreate:       TokenCreate{},
	TypeTokenRevokeCopy:   TokenRevoke{},
	TypeTokenRevoke:       TokenRevoke{},
	TypeRulesApply:        RulesApply{},
	TypeRulesAdopt:        &starling.RuleSet{},
	TypeSignOut:           starling.SessionChoice{},
	TypeHistoryArchive:    HistoryArchive{},
	TypeHistoryDrop:       HistoryDrop{},
	TypeVote:              Vote{},
	TypeTakeover:          Takeover{},
	TypeReturned:          Returned{},
	TypeMachineEnrol:      MachineEnrol{},
	TypeMachineRegister:   MachineRegister{},
	TypeMachineStanding:   MachineStanding{},
	TypeHostJoin:          HostJoin{},
	TypeMachinePrune:      MachinePrune{},
	TypeMachineRemove:     MachineRemove{},
	TypeCellSplit:         CellSplit{},
	TypeCellMerge:         CellMerge{},
	TypeCellRotate:        CellRotate{},
	TypeJoinTokenCreate:   JoinTokenCreate{},
	TypeJoinTokenRevoke:   JoinTokenRevoke{},
	TypeWebhookCreate:     WebhookCreate{},
	TypeWebhookDelete:     WebhookDelete{},
	TypeRefResolve:        RefResolve{},
	TypeWebhookRotate:     SecretRotate{},
	TypeSinkRotate:        SecretRotate{},
	TypeSinkCreate:        SinkCreate{},
	TypeSinkDelete:        SinkDelete{},
	TypeSinkProgress:      SinkProgress{},
	TypeSecretSet:         SecretSet{},
	TypeSecretDelete:      SecretDelete{},
	TypeReseal:            Reseal{},
	TypeHookBegin:         HookBegin{},
	TypeHookLease:         HookLease{},
	TypeHookRequeue:       HookRequeue{},
	TypeConvergenceEnable: ConvergenceEnable{},
	TypeRegionRejoin:      RegionRejoin{},
	TypeRegionSkip:        RegionSkip{},
	TypeCatchUpBegin:      CatchUpBegin{},
	TypeCatchUpEnd:        CatchUpEnd{},
	TypeReconcile:         Reconcile{},
	TypeRepair:            starling.Differences{},
	TypeHookDrop:          HookDrop{},
	TypeHookEnd:           HookEnd{},
	TypeLogStored:         LogStored{},
	TypeAppRan:            AppRan{},
	TypeArtifactDelete:    ArtifactDelete{},
	TypeWorkerStanding:    WorkerStanding{},
	TypeStoreAdvance:      StoreAdvance{},
	TypeSwept:             Swept{},
	TypeQuotaSet:          QuotaSet{},
	TypePrune:             Prune{},
	TypeAppLeave:          AppLeave{},
	TypeHistoryImport:     HistoryImport{},
	TypeAppArrive:         AppArrive{},

	TypeArtifactLimitRaise: ArtifactLimitRaise{},
}

// specialValues lists, by field name, the strings whose content can affect the level.
var specialValues = map[string][]string{
	"Targets": {"pair == 'a,b'"},
	"Notices": {string(starling.NoticeUnhealthy)},
	"Waves":   {"3", "50%"},
	"Acts":    {string(starling.ActInspect)},
}

// fieldEdit sets one field of a payload, at any depth.
type fieldEdit struct {
	path  string
	apply func(reflect.Value)
}

// fieldEdits returns an edit for each field within typ. Lists and pointers are also tried with an empty element.
func fieldEdits(typ reflect.Type, field string) (edits []fieldEdit) {
	set := func(path string, x any) {
		edits = append(edits, fieldEdit{path, func(v reflect.Value) { v.Set(reflect.ValueOf(x).Convert(typ)) }})
	}
	descend := func(path string, inner []fieldEdit, enter func(reflect.Value) reflect.Value) {
		for _, e := range inner {
			edits = append(edits, fieldEdit{path + e.path, func(v reflect.Value) { e.apply(enter(v)) }})
		}
	}
	elements := func() []fieldEdit {
		return append(fieldEdits(typ.Elem(), field), fieldEdit{"=zero", func(reflect.Value) {}})
	}
	switch kind := typ.Kind(); {
	case typ == reflect.TypeFor[time.Time]():
		set("", epoch)
	case kind == reflect.Slice && typ.Elem().Kind() == reflect.Uint8:
		set("", []byte("1"))
	case kind == reflect.Bool:
		set("", true)
	case kind == reflect.String:
		set("", "x")
		for _, s := range specialValues[field] {
			set("="+s, s)
		}
	case kind == reflect.Struct:
		for i := range typ.NumField() {
			if f := typ.Field(i); f.IsExported() && f.Type != reflect.PointerTo(typ) {
				descend("."+f.Name, fieldEdits(f.Type, f.Name), func(v reflect.Value) reflect.Value { return v.Field(i) })
			}
		}
	case kind == reflect.Pointer:
		descend("*", elements(), func(v reflect.Value) reflect.Value {
			if v.IsNil() {
				v.Set(reflect.New(typ.Elem()))
			}
			return v.Elem()
		})
	case kind == reflect.Array:
		descend("", fieldEdits(typ.Elem(), field), func(v reflect.Value) reflect.Value { return v.Index(0) })
	case kind == reflect.Slice:
		descend("[]", elements(), func(v reflect.Value) reflect.Value {
			v.Set(reflect.Append(v, reflect.Zero(typ.Elem())))
			return v.Index(v.Len() - 1)
		})
	case kind == reflect.Map:
		for _, e := range elements() {
			edits = append(edits, fieldEdit{"[]" + e.path, func(v reflect.Value) {
				if v.IsNil() {
					v.Set(reflect.MakeMap(typ))
				}
				value := reflect.New(typ.Elem()).Elem()
				e.apply(value)
				v.SetMapIndex(reflect.ValueOf(fmt.Sprint("k", v.Len())).Convert(typ.Key()), value)
			}})
		}
	default:
		set("", 1)
	}
	return edits
}

func editedCommand(t *testing.T, typ Type, edits ...fieldEdit) *Command {
	t.Helper()
	payload := reflect.New(reflect.TypeOf(emptyPayloads[typ])).Elem()
	if payload.Kind() == reflect.Pointer {
		payload.Set(reflect.New(payload.Type().Elem()))
	}
	for _, e := range edits {
		e.apply(payload)
	}
	c, err := NewCommand(typ, epoch, "", payload.Interface())
	if err != nil {
		t.Fatal(err)
	}
	return &c
}

type raisingEdit struct {
	fieldEdit
	level int
}

// raisingEdits returns the edits that raise the level of a command.
func raisingEdits(t *testing.T, typ Type) (raising []raisingEdit) {
	t.Helper()
	for _, e := range fieldEdits(reflect.TypeOf(emptyPayloads[typ]), "") {
		if level := editedCommand(t, typ, e).Level; level != 0 {
			raising = append(raising, raisingEdit{e, level})
		}
	}
	return raising
}

// The golden file has the level of each command type, and of each field that raises it. A lower level lets older
// servers drop data, and a higher one prevents a downgrade, so -rewrite should only ever add lines.
func TestCommandLevelsAreStable(t *testing.T) {
	const golden = "testdata/levels.golden"
	var got []string
	for _, typ := range slices.Sorted(maps.Keys(commands)) {
		if emptyPayloads[typ] == nil {
			t.Fatalf("add %s to emptyPayloads", typ)
		}
		got = append(got, fmt.Sprintf("%d %s", editedCommand(t, typ).Needs(), typ))
		for _, e := range raisingEdits(t, typ) {
			got = append(got, fmt.Sprintf("%d %s %s", e.level, typ, e.path))
		}
	}
	if *rewrite {
		if err := os.WriteFile(golden, []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("no longer true: %s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("not in %s: %s", golden, line)
		}
	}
}

func TestTwoFieldsTakeTheHigherLevel(t *testing.T) {
	testenv.Integration(t)
	checkPairsOfFields(t, 1)
}

func TestTwoFieldsTakeTheHigherLevelAtScale(t *testing.T) {
	testenv.Slow(t)
	checkPairsOfFields(t, math.MaxInt)
}

// checkPairsOfFields combines each field that raises a level with the nearest preceding fields of every other level.
func checkPairsOfFields(t *testing.T, nearest int) {
	for typ := range commands {
		preceding := map[int][]fieldEdit{}
		for _, e := range raisingEdits(t, typ) {
			for level, others := range preceding {
				if level == e.level {
					continue
				}
				for _, other := range others[max(0, len(others)-nearest):] {
					if both, want := editedCommand(t, typ, other, e.fieldEdit).Level, max(level, e.level); both != want {
						t.Fatalf("%s with %s and %s: level %d, want %d", typ, other.path, e.path, both, want)
					}
				}
			}
			preceding[e.level] = append(preceding[e.level], e.fieldEdit)
		}
	}
}

func TestHighestLevelWinsInAnyOrder(t *testing.T) {
	payload := Submit{Ref: "main", Carried: &Carried{}, Preempt: true} // levels 3, 4 and 5
	for i, f := range features {
		if got := requiredLevel(slices.Concat(features[i:], features[:i]), payload); got != 5 {
			t.Errorf("with %q first: level %d, want 5", f.name, got)
		}
		if f.level <= FirstLevel || f.level > Level {
			t.Errorf("%q has level %d", f.name, f.level)
		}
	}
}
