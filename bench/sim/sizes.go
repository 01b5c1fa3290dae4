package sim

import "math"

// cutSize draws a chunk size with the given mean from the distribution of package artifact's chunker on
// random data. In MiB: no cut before 0.25, then one in 4, and after 1 one in 0.25, up to 4.
func cutSize(mean int, random uint64) int {
	const least, normal, most, strictGap, looseGap, meanMiB = 0.25, 1, 4, 4, 0.25, 1.141
	gaps := -math.Log1p(-float64(random>>11) / (1 << 53))
	mib := least + gaps*strictGap
	if mib > normal {
		mib = min(normal+(gaps-(normal-least)/strictGap)*looseGap, most)
	}
	return max(1, int(float64(mean)*mib/meanMiB))
}
