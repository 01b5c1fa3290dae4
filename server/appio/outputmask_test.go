package appio_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestUnmaskedOutputIsWithheldWithoutTheSealKey(t *testing.T) {
	b := servertest.AppWorld(t, 1, func(w http.ResponseWriter, _ *http.Request) {
		out := rpc.WriteLines(w)
		if err := errors.Join(out.Write(rpc.OutputPart{Text: "old-value\n", At: "a.1"}), out.Write(rpc.OutputPart{Text: "masked\n", At: "a.2", Masked: true})); err != nil {
			t.Error(err)
		}
	})
	b.Server.Replica.Sealer.Keys = servertest.SealedWith("k")
	b.App("web", func(a *starling.App) { a.Deploy.Secrets = []string{"DB"} })
	b.SetWebSecret("DB", "old-value")
	b.Submit("d2", "web", b.Artifact("v2"))
	logs := func() (text string, err error) {
		read, err := b.Server.AppIO.AppOutput(t.Context(), starling.OutputQuery{App: "web", Tail: 1})
		if err == nil {
			err = read(func(o starling.Output) error { text += o.Note + o.Text; return nil })
		}
		return text, err
	}

	b.Server.Replica.Sealer.Keys = servertest.SealedWith("x")
	if text, err := logs(); err != nil || strings.Contains(text, "old-value") || !strings.Contains(text, "seal_key_file") || !strings.HasSuffix(text, "masked\n") {
		t.Errorf("without the key: %q, %v", text, err)
	}
	b.Server.Replica.Sealer.Keys = servertest.SealedWith("x", "k")
	if text, err := logs(); text != "***\nmasked\n" || err != nil {
		t.Errorf("with the key: %q, %v", text, err)
	}
}

func TestOutputIsWithheldWhileSecretsAreSlow(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := servertest.AppWorld(t, 1, func(w http.ResponseWriter, _ *http.Request) {
			if err := rpc.WriteLines(w).Write(rpc.OutputPart{Text: "old-value\n", At: "a.1"}); err != nil {
				t.Error(err)
			}
		})
		b.Server.Replica.Sealer.Keys = servertest.SealedWith("k")
		b.App("web", func(a *starling.App) { a.Deploy.Secrets = []string{"DB"} })
		b.SetWebSecret("DB", "old-value")
		b.Submit("d2", "web", b.Artifact("v2"))
		b.Server.Replica.Sealer.Keys = func(string) ([][]byte, error) {
			<-t.Context().Done()
			return nil, t.Context().Err()
		}
		read, err := b.Server.AppIO.AppOutput(t.Context(), starling.OutputQuery{App: "web", Tail: 1})
		text := ""
		if err == nil {
			err = read(func(o starling.Output) error { text += o.Note + o.Text; return nil })
		}
		if err != nil || strings.Contains(text, "old-value") || !strings.Contains(text, "within 5s") {
			t.Errorf("got %q, %v, want a timeout", text, err)
		}
	})
}
