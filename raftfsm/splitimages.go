package raftfsm

// TypeSplitImages records that the region may hold images whose layers are split, which Starling 0.7.0 cannot run.
const TypeSplitImages Type = "images.split"

// LevelSplitImages covers TypeSplitImages.
const LevelSplitImages = 10

// SplitImages is proposed once all nodes of all regions were seen to read such images.
type SplitImages struct{}

func (t *tx) splitImages(*SplitImages) (Result, error) {
	t.meta.SplitImages = true
	return Result{}, nil
}

// SplitsImages reports whether SplitImages has been applied.
func (v View) SplitsImages() bool { return v.meta.SplitImages }
