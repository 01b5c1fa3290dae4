package update

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"time"
)

// rsyncCommand uses the algorithm for remote hosts, but over a pipe. It neither encrypts nor flushes its writes.
const rsyncCommand = `LC_ALL=C rsync -a --delete --no-whole-file --modify-window=-1 --stats --no-human-readable "$1"/ `

var rsyncTotals = regexp.MustCompile(`Total bytes (?:sent|received): (\d+)`)

func (c *config) measureRsync(ctx context.Context, src *source, dir string, out costs) (err error) {
	if _, err = timeRsync(ctx, src, dir, rsyncCommand+"current"); err != nil {
		return err
	}
	for _, method := range [][2]string{
		{stepInPlace, rsyncCommand + "current --inplace"},
		{stepLinkDest, rsyncCommand + "next --link-dest=../current; rm -r current; mv next current"},
	} {
		if out[method[0]], err = median(c.rounds, func() (cost, error) { return timeRsync(ctx, src, dir, method[1]) }); err != nil {
			return err
		}
	}
	return src.compare(ctx, filepath.Join(dir, "current"))
}

// usageOf returns the CPU time and the writes of an exited process, with its children.
func usageOf(state *os.ProcessState) cost {
	const sectorBytes = 512
	c := cost{CPU: (state.UserTime() + state.SystemTime()).Seconds()}
	if usage, ok := state.SysUsage().(*syscall.Rusage); ok {
		c.Written = float64(usage.Oublock) * sectorBytes
	}
	return c
}

func timeRsync(ctx context.Context, src *source, dir, script string) (cost, error) {
	if err := src.edit(ctx, src.change+"; sync -f ."); err != nil {
		return cost{}, err
	}
	began := time.Now()
	stats, state, err := shell(ctx, dir, script, src.dir())
	if err != nil {
		return cost{}, err
	}
	c := usageOf(state)
	c.Wall = time.Since(began).Seconds()
	for _, match := range rsyncTotals.FindAllStringSubmatch(stats, -1) {
		n, err := strconv.ParseFloat(match[1], 64)
		if c.Wire += n; err != nil {
			return c, err
		}
	}
	return c, nil
}
