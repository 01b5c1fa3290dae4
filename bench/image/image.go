package image

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/registry/remote"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// imageConfig configures a benchmark that distributes a container image from a registry to machines. Every process has
// its own host.
type imageConfig struct {
	bin, dir           string
	machines, rateMbit int
	bytes              int64
	podman, update     bool
	tell               trial.Progress
}

type imageResult struct {
	Machines        int            `json:"machines"`
	Bytes           int64          `json:"bytes"`
	CompressedBytes int64          `json:"compressed_bytes"`
	RateMbit        int            `json:"rate_mbit"`
	First           imageStep      `json:"first"`
	Update          imageStep      `json:"update,omitzero"`
	AgentRSSMBMax   float64        `json:"agent_rss_mb_max"`
	Computer        trial.Computer `json:"computer"`
}

type imageStep struct {
	Starling imageTransfer `json:"starling"`
	Podman   imageTransfer `json:"podman,omitzero"`
}

type imageTransfer struct {
	Seconds        float64 `json:"seconds"`
	WindowsSeconds float64 `json:"windows_seconds,omitempty"` // the part of Seconds that passed in health windows
	MachineBytes   int64   `json:"machine_bytes"`
	RegistryCopies float64 `json:"registry_copies"`
}

// imageRun is one run. The stand's seeds are the registry, a cache and a worker.
type imageRun struct {
	*imageConfig
	*rig.Stand
	res      *imageResult
	work     string
	registry string // host:port
}

// withRegistry calls f on a new stand with hosts for machines, whose registry has versions of the generated image.
func (c *imageConfig) withRegistry(ctx context.Context, machines, versions int, f func(*imageRun) error) (err error) {
	r := &imageRun{imageConfig: c, res: &imageResult{Machines: c.machines, Bytes: c.bytes, RateMbit: c.rateMbit, Computer: trial.ThisComputer()}}
	if r.Stand, err = rig.NewStand(3, machines); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Lab.Down()) }()
	return rig.WithCrew(c.dir, func(procs *rig.Crew, dir string) error {
		r.work = dir
		if err := r.startRegistry(ctx, procs, versions); err != nil {
			return err
		}
		return f(r)
	})
}

// Check implements trial.Config.
func (c *imageConfig) Check() error {
	if c.machines < 1 || c.bytes < imageFileBytes || c.rateMbit < 0 {
		return starling.Invalidf("--machines", "needs at least 1 machine, %d bytes, and a rate that is not negative", imageFileBytes)
	}
	return rig.MakeAbsolute(&c.dir)
}

// Run implements trial.Config.
func (c *imageConfig) Run(ctx context.Context) (res *imageResult, err error) {
	versions := 1
	if c.update {
		versions++
	}
	err = c.withRegistry(ctx, c.machines, versions, func(r *imageRun) error {
		steps := []*imageStep{&r.res.First, &r.res.Update}[:versions]
		err := r.deployAll(ctx, steps)
		for version := 0; c.podman && version < versions && err == nil; version++ {
			steps[version].Podman, err = r.measure("podman", func() error { return r.pullAll(ctx, version) })
		}
		res = r.res
		return err
	})
	return res, err
}

func (r *imageRun) image(version int) string { return fmt.Sprintf("%s/bench:%d", r.registry, version) }

func (r *imageRun) measure(what string, do func() error) (imageTransfer, error) {
	r.tell.Tell(what, 0, 0, "")
	before, err := r.Lab.Counters()
	if err != nil {
		return imageTransfer{}, err
	}
	began := time.Now()
	if err := do(); err != nil {
		return imageTransfer{}, err
	}
	t := imageTransfer{Seconds: time.Since(began).Seconds()}
	after, err := r.Lab.Counters()
	if err != nil {
		return t, err
	}
	t.RegistryCopies = float64(after[1].OutBytes-before[1].OutBytes) / float64(r.res.CompressedBytes)
	for i := 1 + r.Seeds; i < len(after); i++ {
		t.MachineBytes += after[i].InBytes - before[i].InBytes
	}
	return t, nil
}

// inCluster calls f while Starling runs on the stand.
func (r *imageRun) inCluster(ctx context.Context, f func(*rig.Cluster) error) error {
	hosts := append([]lab.Host{r.Coordinator()}, r.Lab.Hosts()[2:1+r.Seeds+r.res.Machines]...)
	size := devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: r.res.Machines, InsecureRegistry: r.registry}
	return rig.Plan{Bin: r.bin, Dir: r.dir, Size: size, Tell: r.tell, Hosts: hosts}.Run(ctx, f)
}

func (r *imageRun) deployAll(ctx context.Context, steps []*imageStep) error {
	return r.inCluster(ctx, func(w *rig.Cluster) error {
		app := starling.App{Name: "bench", Source: starling.SourceSpec{Image: r.registry + "/bench"}}
		if _, err := w.API.ApplyApp(ctx, app, nil); err != nil {
			return err
		}
		err := r.Shape(r.rateMbit)
		for version := 0; version < len(steps) && err == nil; version++ {
			var d *starling.Deployment
			steps[version].Starling, err = r.measure("deploying", func() (err error) {
				d, err = rig.Deploy(ctx, w.API, starling.Submission{App: app.Name, Image: r.image(version)}, rig.SampleEvery)
				return err
			})
			if err == nil {
				steps[version].Starling.WindowsSeconds = (time.Duration(d.AppTime.WindowsMS) * time.Millisecond).Seconds()
			}
		}
		if err != nil {
			return err
		}
		used, err := rig.UsageOf(rig.PidsOf(w.WithRole(starling.RoleMachine)))
		r.res.AgentRSSMBMax = used.RssMaxMB
		return err
	})
}

func (r *imageRun) pullAll(ctx context.Context, version int) error {
	g, ctx := errgroup.WithContext(ctx)
	for i, h := range r.MachineHosts() {
		dir := filepath.Join(r.work, "p"+strconv.Itoa(i))
		g.Go(func() error {
			cmd := rig.CommandOn(ctx, h, "podman", "--root", dir, "--runroot", dir+"r", "--tmpdir", dir+"t", "--storage-driver=overlay", "--cgroup-manager=cgroupfs",
				"--events-backend=none", "pull", "--quiet", "--tls-verify=false", r.image(version))
			if _, err := rig.Output(cmd); err != nil {
				return fmt.Errorf("podman pull: %w", err)
			}
			return nil
		})
	}
	return g.Wait()
}

const (
	imageFileBytes   = 64 << 10
	imageChangeBytes = 1000
)

// startRegistry starts docker-registry on the first seed, and pushes versions of the image.
func (r *imageRun) startRegistry(ctx context.Context, procs *rig.Crew, versions int) error {
	host, config := r.SeedHosts()[0], filepath.Join(r.work, "registry.yml")
	r.registry = host.IP + ":5000"
	text := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %q}}\nhttp: {addr: %q}\n", filepath.Join(r.work, "blobs"), r.registry)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	if _, err := procs.Start(host, filepath.Join(r.work, "registry"), "docker-registry", "serve", config); err != nil {
		return err
	}
	err := procs.Await(ctx, func() error {
		_, err := rig.Get(ctx, host, "http://"+r.registry+"/v2/")
		return err
	})
	if err != nil {
		return err
	}
	repo, err := remote.NewRepository(r.registry + "/bench")
	if err != nil {
		return err
	}
	repo.PlainHTTP, repo.Client = true, &http.Client{Transport: &http.Transport{DialContext: host.Dial, DisableKeepAlives: true}}
	for version := 0; version < versions && err == nil; version++ {
		r.tell.Tell("making the image", float64(version), float64(versions), "versions")
		err = r.pushImage(ctx, repo, version)
	}
	return err
}

// pushImage pushes an image of two layers: sleep with its libraries, and the content.
func (r *imageRun) pushImage(ctx context.Context, repo *remote.Repository, version int) error {
	config := v1.Image{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.ImageConfig{Cmd: []string{"/bin/sleep", "1000000"}},
	}
	var layers []v1.Descriptor
	for _, write := range []func(*tar.Writer) error{
		func(w *tar.Writer) error { return writeSleep(ctx, w) },
		func(w *tar.Writer) error { return writeContent(w, r.bytes, version) },
	} {
		layer, diffID, err := r.pushLayer(ctx, repo, write)
		if err != nil {
			return err
		}
		layers, config.RootFS.DiffIDs = append(layers, layer), append(config.RootFS.DiffIDs, diffID)
	}
	r.res.CompressedBytes = layers[0].Size + layers[1].Size
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	d, err := oras.PushBytes(ctx, repo, v1.MediaTypeImageConfig, text)
	if err == nil {
		d, err = oras.PackManifest(ctx, repo, oras.PackManifestVersion1_0, "", oras.PackManifestOptions{Layers: layers, ConfigDescriptor: &d})
	}
	if err != nil {
		return err
	}
	return repo.Tag(ctx, d, strconv.Itoa(version))
}

func (r *imageRun) pushLayer(ctx context.Context, repo *remote.Repository, write func(*tar.Writer) error) (d v1.Descriptor, diffID digest.Digest, err error) {
	f, err := os.CreateTemp(r.work, "layer-")
	if err != nil {
		return d, "", err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	plain, compressed := digest.SHA256.Digester(), digest.SHA256.Digester()
	z := gzip.NewWriter(io.MultiWriter(f, compressed.Hash()))
	w := tar.NewWriter(io.MultiWriter(z, plain.Hash()))
	if err := errors.Join(write(w), w.Close(), z.Close()); err != nil {
		return d, "", err
	}
	d = v1.Descriptor{MediaType: v1.MediaTypeImageLayerGzip, Digest: compressed.Digest()}
	if d.Size, err = f.Seek(0, io.SeekCurrent); err != nil {
		return d, "", err
	}
	return d, plain.Digest(), repo.Push(ctx, d, io.NewSectionReader(f, 0, d.Size))
}

func writeEntry(w *tar.Writer, name string, content []byte, modified time.Time) error {
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content)), ModTime: modified}); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}

func writeSleep(ctx context.Context, w *tar.Writer) error {
	libraries, err := exec.CommandContext(ctx, "ldd", "/bin/sleep").Output()
	if err != nil {
		return fmt.Errorf("ldd /bin/sleep: %w", err)
	}
	for _, path := range append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), "/bin/sleep") {
		content, err := os.ReadFile(path)
		if err == nil {
			err = writeEntry(w, path[1:], content, time.Unix(1, 0))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeContent writes files that compress to 40%, as programs do. In each version one file grows, and every file has a new time.
func writeContent(w *tar.Writer, size int64, version int) error {
	const block, random = 320, 128
	files, source, content := int(size/imageFileBytes), rand.NewChaCha8([32]byte{}), make([]byte, imageFileBytes)
	for i := range files {
		for at := 0; at < len(content); at += block {
			_, _ = source.Read(content[at : at+random]) // it cannot fail
		}
		own := content
		if i == files/2 {
			own = append(bytes.Repeat([]byte{'x'}, version*imageChangeBytes), content...)
		}
		if err := writeEntry(w, fmt.Sprintf("app/%03d/%d", i/200, i), own, time.Unix(1_700_000_000+int64(version), 0)); err != nil {
			return err
		}
	}
	return nil
}

func Scenario(env rig.Env) *trial.Scenario {
	var c imageConfig
	s := trial.New("image", "A container image from a registry to many machines, beside podman pull")
	s.About = "It needs docker-registry, runc and, for the comparison, podman. Starling is timed until the containers run, podman until it has pulled."
	s.Hosts = trial.HostsNeeded
	p := s.Params
	p.IntVar(&c.machines, "machines", 8, "machines")
	trial.BytesVar(p, &c.bytes, "bytes", 500_000_000, "of the image, uncompressed")
	p.IntVar(&c.rateMbit, "rate", 200, "`Mbit/s` of each link, including the registry's; 0: unshaped")
	p.BoolVar(&c.podman, "podman", true, "measure podman too")
	p.BoolVar(&c.update, "update", true, "then change one file in the large layer, and deploy again")
	rig.Folder(s, &c.dir, env.Temp)
	rig.StarlingBinary(s, &c.bin, env)
	s.Metrics = []trial.Metric{
		{Name: "first.starling.seconds", Unit: "s", Better: trial.Lower, Help: "from the submission until all containers run"},
		{Name: "first.starling.registry_copies", Unit: "copies", Better: trial.Lower, Help: "of the compressed image that left the registry"},
		{Name: "first.podman.seconds", Unit: "s", Help: "until all machines have pulled"},
		{Name: "update.starling.seconds", Unit: "s", Better: trial.Lower, Help: "after the change"},
		{Name: "update.starling.windows_seconds", Unit: "s", Help: "of that, in health windows"},
		{Name: "update.starling.machine_bytes", Unit: "B", Better: trial.Lower, Help: "that all machines received, headers included"},
		{Name: "update.podman.seconds", Unit: "s", Help: "after the change"},
		{Name: "update.podman.machine_bytes", Unit: "B", Help: "that all machines received, headers included"},
		{Name: "agent_rss_mb_max", Unit: "MB", Better: trial.Lower, Help: "peak memory of the largest machine's agent"},
	}
	trial.Bind(s, &c, &c.tell, nil)
	return s
}
