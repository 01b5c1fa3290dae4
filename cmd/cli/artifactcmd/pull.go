//go:build linux

package artifactcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/builds/inflight"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func artifactPullCommand() *cobra.Command {
	return command.API("pull DIGEST DIR", "Write an artifact's files to a new directory", command.ExactArgs(2),
		func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
			d, m, err := fetchManifest(cmd.Context(), c, args[0])
			if err != nil {
				return err
			}
			if err := pull(cmd.Context(), c, d, m, args[1]); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %s in %s\n", d, m, args[1])
			return err
		})
}

// pull lays the artifact out beside dir and moves it there when it is whole.
func pull(ctx context.Context, c *client.Client, d starling.Digest, m *starling.Manifest, dir string) (err error) {
	if _, err := os.Lstat(dir); err == nil {
		return exit.With(exit.Usage, dir+" exists: specify a new directory")
	}
	partial := dir + ".partial"
	if err := os.Mkdir(partial, 0o755); err != nil {
		return exit.With(exit.Usage, err.Error())
	}
	defer func() { err = errors.Join(err, os.RemoveAll(partial)) }()
	root, err := os.OpenRoot(partial)
	if err != nil {
		return err
	}
	defer root.Close()
	tree, err := artifact.CreateTree(root, d, m)
	if err != nil {
		return err
	}
	defer tree.Close()
	g := inflight.New(ctx)
	for i, chunk := range m.Chunks {
		err = g.Go(chunk.Size, func(ctx context.Context) error {
			data, err := c.Chunk(ctx, chunk.Digest)
			if err != nil {
				return err
			}
			return tree.WriteChunk(i, data)
		})
		if err != nil {
			break
		}
	}
	if err := g.Wait(err); err != nil {
		return err
	}
	if err := tree.Finish(ctx); err != nil {
		return err
	}
	return os.Rename(filepath.Join(partial, artifact.FilesDir), dir)
}

// exportAttestation writes what other tools need to verify a statement, but for the CA: that is not for the server to tell.
func exportAttestation(ctx context.Context, c *client.Client, a *starling.Attestation, dir string) error {
	statement, sig, chain, err := artifact.SplitAttestation([]byte(a.Envelope))
	if err != nil {
		return err
	}
	manifest, err := c.Manifest(ctx, a.Artifact)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, content := range map[string][]byte{
		"provenance.json": []byte(a.Envelope), "statement.json": statement, "signature.bin": sig, "signer.pem": chain,
		"signed-at": fmt.Appendln(nil, a.SignedAt.Unix()), "manifest.json": manifest,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			return err
		}
	}
	return nil
}
