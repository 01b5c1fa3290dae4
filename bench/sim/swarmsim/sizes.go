package swarmsim

import "math"

// cutSize draws a chunk size with the given mean from the distribution of package artifact's chunker on random data.
// That chunker makes no cut before 0.25 MiB, averages one per 4 MiB until 1 MiB and one per 0.25 MiB after that, and
// always cuts at 4 MiB.
func cutSize(mean int, random uint64) int {
	const least, normal, most, strictGap, looseGap, meanMiB = 0.25, 1, 4, 4, 0.25, 1.141
	gaps := -math.Log1p(-float64(random>>11) / (1 << 53))
	mib := least + gaps*strictGap
	if mib > normal {
		mib = min(normal+(gaps-(normal-least)/strictGap)*looseGap, most)
	}
	return max(1, int(float64(mean)*mib/meanMiB))
}
