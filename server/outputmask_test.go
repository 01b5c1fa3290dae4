package server

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestUnmaskedOutputIsWithheldWithoutTheSealKey(t *testing.T) {
	b := appWorld(t, 1, func(w http.ResponseWriter, _ *http.Request) {
		out := rpc.WriteLines(w)
		if err := errors.Join(out.Write(rpc.OutputPart{Text: "old-value\n", At: "a.1"}), out.Write(rpc.OutputPart{Text: "masked\n", At: "a.2", Masked: true})); err != nil {
			t.Error(err)
		}
	})
	b.server.cfg.SealKeys = sealedWith("k")
	b.app("web", func(a *starling.App) { a.Deploy.Secrets = []string{"DB"} })
	b.setWebSecret("DB", "old-value")
	b.submit("d2", "web", b.artifact("v2"))
	logs := func() (text string, err error) {
		read, err := b.server.AppOutput(t.Context(), starling.OutputQuery{App: "web", Tail: 1})
		if err == nil {
			err = read(func(o starling.Output) error { text += o.Note + o.Text; return nil })
		}
		return text, err
	}

	b.server.cfg.SealKeys = sealedWith("x")
	if text, err := logs(); err != nil || strings.Contains(text, "old-value") || !strings.Contains(text, "seal_key_file") || !strings.HasSuffix(text, "masked\n") {
		t.Errorf("without the key: %q, %v", text, err)
	}
	b.server.cfg.SealKeys = sealedWith("x", "k")
	if text, err := logs(); text != "***\nmasked\n" || err != nil {
		t.Errorf("with the key: %q, %v", text, err)
	}
}

func TestOutputIsWithheldWhileSecretsAreSlow(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBench(t, "us", func(c *Config) { c.SealKeys = sealedWith("k") })
		b.app("web", func(a *starling.App) { a.Deploy.Secrets = []string{"DB"} })
		b.setWebSecret("DB", "old-value")
		b.submit("d1", "web", b.artifact("v1"))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		b.server.cfg.SealKeys = func(string) ([][]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if _, err := b.server.outputMask(ctx, "web"); err == nil || !strings.Contains(err.Error(), "within 5s") {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}
