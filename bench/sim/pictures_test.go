package sim

import "testing"

func TestSimPictures(t *testing.T) {
	res := &SimResult{Cells: 3, CellSize: 100, BoundS: 2, Regions: []SimRegion{{LastS: 2.5}, {Number: 1, LastS: 4, PlacedS: 3}, {Number: 2, LastS: 4, PlacedS: 5}}}
	p := res.pictures()
	if len(p.Bars[0].Bars) != 3 || p.Bars[0].Bound != 2 || len(p.Tables[0].Rows) != 3 || len(p.Tables[0].Rows[0]) != len(p.Tables[0].Columns) {
		t.Errorf("%+v, %+v", p.Bars, p.Tables)
	}
	if g := p.Maps[0].Groups; len(g) != 3 || len(g[2].Nodes) != 3 || *g[1].Nodes[2].Value != 4 {
		t.Errorf("%+v", g)
	}
	for i, spans := range []int{1, 2, 1} {
		row := p.Timelines[0].Rows[i]
		if len(row.Spans) != spans || row.Spans[spans-1].ToS != res.Regions[i].LastS {
			t.Errorf("%+v", row)
		}
	}
}
