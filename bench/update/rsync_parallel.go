package update

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
)

const rsyncdConfig = `use chroot = no
reverse lookup = no
log file = %[1]s/log
[app]
path = %[1]s
uid = 0
gid = 0
read only = no
munge symlinks = no
`

// rsyncFleet copies releases from the first host to all others at once. It neither encrypts nor flushes its writes.
type rsyncFleet struct {
	network *lab.Lab
	src     *source
	homes   []string // of the machines
}

func (c *config) measureParallelRsync(ctx context.Context, src *source, dir string, out costs) (err error) {
	f := &rsyncFleet{src: src}
	if f.network, err = c.newNetwork(1 + c.machines); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.network.Down()) }()
	if _, _, err := shell(ctx, dir, `cp -a "$1" first`, src.dir()); err != nil {
		return err
	}
	for _, h := range f.network.Hosts()[1:] {
		home := filepath.Join(dir, h.Name)
		f.homes = append(f.homes, home)
		if _, _, err := shell(ctx, dir, `mkdir "$1"; cp -al first "$1/$2"`, home, f.release(0)); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(home, "rsyncd.conf"), fmt.Appendf(nil, rsyncdConfig, home), 0o600); err != nil {
			return err
		}
	}
	if out[stepParallel], err = median(c.rounds, func() (cost, error) { return f.update(ctx) }); err != nil {
		return err
	}
	for _, home := range f.homes {
		err = errors.Join(err, src.compare(ctx, filepath.Join(home, f.release(0))))
	}
	return err
}

// release names the directory of the version that is age versions older than the source.
func (f *rsyncFleet) release(age int) string { return fmt.Sprintf("release-%d", f.src.version-age) }

func (f *rsyncFleet) update(ctx context.Context) (c cost, _ error) {
	editErr := f.src.edit(ctx, f.src.change+"; sync -f .")
	before, err := f.network.Counters()
	if err = errors.Join(editErr, err); err != nil {
		return c, err
	}
	copies, began := make([]cost, len(f.homes)), time.Now()
	g, ctx := errgroup.WithContext(ctx)
	for i := range copies {
		g.Go(func() (err error) {
			copies[i], err = f.copyTo(ctx, i)
			return err
		})
	}
	copyErr := g.Wait()
	c.Wall = time.Since(began).Seconds()
	after, err := f.network.Counters()
	if err = errors.Join(copyErr, err); err != nil {
		return c, err
	}
	machines := float64(len(copies))
	for _, one := range copies {
		c.CPU += one.CPU / machines
		c.Written += one.Written / machines
		c.SenderCPU += one.SenderCPU
	}
	c.Sent, c.Received = float64(after[0].OutBytes-before[0].OutBytes), float64(after[0].InBytes-before[0].InBytes)
	c.Wire = (c.Sent + c.Received) / machines
	return c, nil
}

func (f *rsyncFleet) copyTo(ctx context.Context, machine int) (c cost, _ error) {
	sender, receiver := f.network.Hosts()[0], f.network.Hosts()[1+machine]
	listener, err := listenOn(receiver)
	if err != nil {
		return c, err
	}
	var daemon errgroup.Group
	daemon.Go(func() (err error) {
		c, err = serveRsync(ctx, receiver, listener, f.homes[machine])
		return err
	})
	// With --times instead of --checksum, rsync would link no file that a build has rewritten.
	cmd := rig.CommandOn(ctx, sender, "rsync", "-rlpz", "--checksum", "--link-dest=../"+f.release(1),
		f.src.dir()+"/", fmt.Sprintf("rsync://%s/app/%s/", listener.Addr(), f.release(0)))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	_, err = rig.Output(cmd)
	if err = errors.Join(err, listener.Close(), daemon.Wait()); err != nil {
		return c, fmt.Errorf("rsync to %s: %w", receiver.Name, err)
	}
	c.SenderCPU = usageOf(cmd.ProcessState).CPU
	return c, nil
}

// serveRsync runs a daemon for one connection, as inetd does.
func serveRsync(ctx context.Context, h lab.Host, listener *net.TCPListener, home string) (cost, error) {
	conn, err := listener.AcceptTCP()
	if err != nil {
		return cost{}, err
	}
	socket, err := conn.File()
	if err = errors.Join(err, conn.Close()); err != nil {
		return cost{}, err
	}
	cmd := rig.CommandOn(ctx, h, "rsync", "--daemon", "--config", filepath.Join(home, "rsyncd.conf"))
	cmd.Stdin = socket
	if err := errors.Join(cmd.Run(), socket.Close()); err != nil {
		return cost{}, fmt.Errorf("daemon: %w", err)
	}
	return usageOf(cmd.ProcessState), nil
}
