package traffic

import "testing"

func TestCautionNeedsTwentyTimesTheEvidenceIfThatCanBeReached(t *testing.T) {
	for level, want := range map[float64]float64{512: 10_240, 2048: 25_000, 32_768: 32_768} {
		plain, cautious := rules{}.evidenceNeeded(1/level), rules{cautious: true}.evidenceNeeded(1/level)
		if plain != level || cautious != want {
			t.Errorf("one false alarm in %g: %g, and with caution %g, want %g", level, plain, cautious, want)
		}
	}
}
