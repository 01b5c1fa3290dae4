package rpc

import (
	"net/url"
	"reflect"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func checkEveryField[T any](t *testing.T, equal func(a, b *T) bool) {
	t.Helper()
	samples := map[reflect.Type]reflect.Value{}
	for _, v := range []any{1, int64(1), true, "x", []string{"x"}, []Source{{}}, starling.Digest{1}, time.Unix(1, 0)} {
		samples[reflect.TypeOf(v)] = reflect.ValueOf(v)
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		var zero, changed T
		reflect.ValueOf(&changed).Elem().FieldByIndex(f.Index).Set(samples[f.Type])
		if equal(&zero, &changed) || !equal(&changed, new(changed)) {
			t.Errorf("%T.%s is not compared", zero, f.Name)
		}
	}
}

func TestEqualComparesEveryField(t *testing.T) {
	checkEveryField(t, (*Want).Equal)
	checkEveryField(t, (*CacheHold).Equal)
}

func TestWantsNameEachRegionsCachesOnce(t *testing.T) {
	var wants Wants
	for _, cache := range []string{"a", "a", "b"} {
		wants.Wants = append(wants.Wants, Want{Sources: []Source{{Region: "eu", Caches: []starling.Node{{Name: cache}}}}})
	}
	got := overTheWire(t, new(new(Lists).Wants("new", url.Values{sharedCaches: {"1"}}, wants)))
	if got.Wants.Wants[1].Sources[0].Caches != nil {
		t.Error("the caches are repeated")
	}
	got.restoreCaches()
	if old := new(Lists).Wants("old", nil, wants); !reflect.DeepEqual(got.Wants, wants) || !reflect.DeepEqual(old.Wants, wants) {
		t.Errorf("a new cache gets %+v, and an old one %+v", got, old)
	}
}
