//go:build linux

package artifactcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/chunkpush"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/builds/filetime"
	"github.com/starlingdeploy/starling/internal/builds/inflight"
	"github.com/starlingdeploy/starling/internal/builds/patchbase"
	"github.com/starlingdeploy/starling/internal/builds/treecheck"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// pushBatch is how many chunks a push asks about at once.
const pushBatch = 32

func artifactPushCommand() *cobra.Command {
	var app string
	var quiet bool
	var from pushSource
	c := command.API("push PATH", "Store a directory, archive, file or container image as an artifact; only data missing from the caches is uploaded", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) (err error) {
			filter, err := treecheck.NewFilter(from.excludes, from.includes)
			if err != nil {
				return exit.BadInput(err)
			}
			dirs, err := from.trees(cmd, args[0])
			defer func() { err = errors.Join(explainPush(err), from.close()) }()
			if err != nil {
				return err
			}
			env := command.EnvOf(cmd.Context())
			selection := &pushSelection{filter: filter, bases: basesDir(env), home: env("HOME"), single: from.single, private: from.tmp != "", archive: from.unpack, image: from.image}
			selection.readApp(cmd.Context(), c, app)
			if err := checkPushQuota(cmd.Context(), c, selection, dirs); err != nil {
				return err
			}
			var record *starling.Artifact
			var sent int64
			var notes []string
			attempt := func() (err error) {
				before := sent
				record, sent, notes, err = push(cmd.Context(), c, app, dirs, selection)
				sent += before
				return err
			}
			if err = untilUnchanged(cmd.Context(), attempt); lostChunks(err) {
				err = untilUnchanged(cmd.Context(), attempt)
			}
			if err != nil {
				return err
			}
			notes = append(selection.notes(), notes...)
			for _, text := range notes {
				if _, err := fmt.Fprintln(console.Notes(cmd), text); err != nil {
					return err
				}
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), struct {
					*starling.Artifact
					Notes []string `json:"notes,omitempty"` // standard error omits them where it is merged with the JSON
				}{record, notes})
			}
			if quiet {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), record.Digest)
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s\n%d files, %s in %d chunks, %s sent\n",
				record.Digest, record.Files, view.HumanBytes(record.Bytes), record.Chunks, view.HumanBytes(sent))
			return err
		})
	c.Annotations = map[string]string{command.RetriesAnnotation: "true"}
	c.Flags().StringVar(&app, "app", "", "the app that it belongs to")
	c.Flags().BoolVar(&from.image, "image", false, "PATH is an OCI layout or the output of docker save (default for a file)")
	c.Flags().BoolVar(&from.unpack, "unpack", false, "PATH is a tar, tar.gz, tar.zst or zip archive: store the files in it")
	c.Flags().BoolVar(&from.file, "file", false, "PATH is a single file, such as a program or a JAR: store it as it is")
	c.Flags().StringSliceVar(&from.archs, "arch", nil, "architectures to store, such as amd64,arm64: from an image index, or from PATH/amd64 and PATH/arm64")
	c.Flags().StringArrayVar(&from.excludes, "exclude", nil,
		"leave out a name at any depth, such as '*.log', or a path from the top, such as /tmp; may be repeated")
	c.Flags().StringArrayVar(&from.includes, "include", nil, "store what matches and is otherwise left out: version-control data such as .git, or credentials of your home directory; may be repeated")
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "print the digest only, for deploy --artifact")
	return c
}

// PushDir stores all files of dir as an artifact that belongs to no app.
func PushDir(ctx context.Context, c *client.Client, dir string) (*starling.Artifact, error) {
	record, _, _, err := push(ctx, c, "", map[string]string{"": dir}, &pushSelection{})
	return record, err
}

// push packs a folder for each architecture (see starling.JoinArchs), uploads the chunks that the caches lack and registers the
// artifact. notes are lines for standard error.
func push(ctx context.Context, c *client.Client, app string, dirs map[string]string, selection *pushSelection) (
	record *starling.Artifact, sent int64, notes []string, err error,
) {
	store, storeErr := openBases(command.EnvOf(ctx), app)
	releases := releaseReader{c, store}
	sender, last := chunkpush.New(c, store), releases.lastRelease(ctx, app)
	defer func() {
		if err := cmp.Or(storeErr, sender.Close()); err != nil && command.EnvOf(ctx)(pushCacheVariable) != "" { // many CI jobs have no home
			notes = append(notes, "note: cannot keep patch bases, so the next push may send more: "+err.Error())
		}
	}()
	p := &pusher{api: c, sender: sender, uploads: inflight.New(ctx), batch: map[starling.Digest]pushedPiece{}}
	trees := map[string]*starling.Manifest{}
	var newest time.Time
	for _, arch := range slices.Sorted(maps.Keys(dirs)) {
		packing := artifact.Packing{SmallChunks: !selection.image, Skip: selection.skips(dirs[arch]), Verify: !selection.private}
		if trees[arch], err = p.pack(ctx, &packing, dirs[arch], last.tree(arch)); err != nil {
			break
		}
		for _, l := range packing.Lost {
			notes = append(notes, "machines get the files without "+l.String())
		}
		warnings := treecheck.Warnings(os.DirFS(dirs[arch]), packing.Files, arch)
		if selection.archive {
			warnings = append(warnings, treecheck.ArchiveWarnings(packing.Files, selection.app)...)
		}
		for _, text := range warnings {
			notes = append(notes, "warning: "+text)
		}
		if err = selection.single.rename(trees[arch]); err != nil {
			break
		}
		if packing.Newest.After(newest) {
			newest = packing.Newest
		}
	}
	if err == nil {
		err = p.flush(ctx, p.batch)
	}
	var m *starling.Manifest
	if err = p.uploads.Wait(err); err == nil {
		m, err = starling.JoinArchs(trees)
	}
	if err == nil {
		err = date(ctx, releases, app, m, newest, last)
	}
	if err != nil {
		return nil, sender.SentBytes(), nil, err
	}
	encoded, err := m.Encode()
	if err != nil {
		return nil, sender.SentBytes(), nil, err
	}
	if len(encoded) > starling.MaxManifestBytes {
		return nil, sender.SentBytes(), nil, starling.WithHint("manifest", "use fewer files or shorter names",
			"%d bytes exceed the limit of %d", len(encoded), starling.MaxManifestBytes)
	}
	if len(encoded) <= starling.MaxChunkBytes {
		sender.Keep(starling.DigestOf(encoded), encoded)
	}
	record, err = c.RegisterArtifact(ctx, app, encoded)
	return record, sender.SentBytes(), notes, err
}

func (p *pusher) pack(ctx context.Context, packing *artifact.Packing, dir string, last *starling.Manifest) (*starling.Manifest, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, exit.With(exit.Usage, "artifact: "+err.Error())
	}
	defer root.Close()
	previous := patchbase.New(last, packing, p.sender.Load)
	return packing.Pack(ctx, root, func(piece artifact.Piece) error { return p.add(ctx, pushedPiece{piece, previous}) })
}

// maxAlike is how many artifacts are compared with a folder that is pushed.
const maxAlike = 3

const runningManifestTimeout = 10 * time.Second

// date gives a folder's files one time: that of SOURCE_DATE_EPOCH (reproducible-builds.org)
// or that of the newest. A folder that was pushed before with the same content keeps its
// time and so its digest, since another digest would start its app again. See package filetime.
func date(ctx context.Context, c releaseReader, app string, m *starling.Manifest, newest time.Time, last appRelease) error {
	if text := command.EnvOf(ctx)("SOURCE_DATE_EPOCH"); text != "" {
		seconds, err := strconv.ParseInt(text, 10, 64)
		if err != nil || seconds < 0 || seconds > starling.MaxManifestTime {
			return exit.With(exit.Usage, fmt.Sprintf("SOURCE_DATE_EPOCH is %.40q: expected seconds since 1970", text))
		}
		m.Time = seconds
		return nil
	}
	m.Time = min(max(newest.Unix(), 0), starling.MaxManifestTime)
	alike, err := c.ArtifactsOfSize(ctx, m.Bytes(), len(m.Chunks), maxAlike)
	if err != nil {
		return err
	}
	var earlier []filetime.Earlier
	running := c.runningRelease(ctx, app, last)
	if before := running.manifest; before != nil && before.Time > 0 {
		// Files that are no newer than the release have fixed times, as from an archive.
		earlier = append(earlier, filetime.Earlier{
			Digest: running.digest, Bytes: before.Bytes(), Time: before.Time, Displaced: before.Time > m.Time,
		})
	}
	for _, a := range alike {
		before := running.manifest
		if a.Digest != running.digest {
			before = c.readRelease(ctx, a.Digest).manifest
		}
		if before == nil { // it is lost, and this push may restore it
			earlier = append(earlier, filetime.Earlier{Digest: a.Digest, Bytes: a.Bytes})
			continue
		}
		earlier = append(earlier, filetime.Earlier{Digest: a.Digest, Bytes: before.Bytes(), Time: before.Time})
	}
	m.Time, _ = filetime.Choose(m, m.Time, time.Now().Unix(), earlier)
	return nil
}

// pushedPiece is a chunk with the release to patch it against.
type pushedPiece struct {
	artifact.Piece
	previous *patchbase.Release
}

// pusher gathers chunks into batches and uploads those that the caches lack.
type pusher struct {
	api     *client.Client
	uploads *inflight.Group
	sender  *chunkpush.Sender

	mu    sync.Mutex
	batch map[starling.Digest]pushedPiece
}

// add takes a piece; whoever fills the batch starts its uploads.
func (p *pusher) add(ctx context.Context, piece pushedPiece) error {
	p.sender.Keep(piece.Digest, piece.Data)
	piece.Data = bytes.Clone(piece.Data)
	p.mu.Lock()
	p.batch[piece.Digest] = piece
	if len(p.batch) < pushBatch {
		p.mu.Unlock()
		return nil
	}
	full := p.batch
	p.batch = map[starling.Digest]pushedPiece{}
	p.mu.Unlock()
	return p.flush(ctx, full)
}

func (p *pusher) flush(ctx context.Context, batch map[starling.Digest]pushedPiece) error {
	if len(batch) == 0 {
		return nil
	}
	start := time.Now()
	missing, err := p.api.MissingChunks(ctx, slices.Collect(maps.Keys(batch)))
	if err != nil {
		return err
	}
	p.uploads.ObserveRTT(time.Since(start))
	for _, d := range missing {
		piece, ok := batch[d]
		if !ok {
			return fmt.Errorf("the server requested chunk %s, which was not offered", d)
		}
		err := p.uploads.Go(len(piece.Data), func(ctx context.Context) error {
			return p.sender.Send(ctx, &piece.Piece, piece.previous)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
