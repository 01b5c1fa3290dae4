package vault

import (
	"errors"
	"strings"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Masker returns a new masker for one stream of the app's output. Call its Look method to load the secrets.
func (v *Vault) Masker() *applog.Masker { return &applog.Masker{Dir: v.dir} }

// SecretLines returns the lines of all values in the vault, separated by newlines.
func (v *Vault) SecretLines() []byte {
	all := v.Masker()
	all.Look()
	return []byte(strings.Join(all.Lines, "\n"))
}

// ScrubOutput overwrites the vault's values in the app's log files. Agents of earlier releases wrote
// them unmasked, and their keepers go on doing so after an upgrade until the app restarts.
func (v *Vault) ScrubOutput() {
	secrets := starling.SecretLines(v.SecretLines())
	if len(secrets) == 0 || v.conf.Output == nil {
		return
	}
	err := applog.ScrubFile(v.conf.Output.Path, secrets)
	for i := range starling.MaxLogFiles { // in the direction of rotation, so that none is missed
		err = errors.Join(err, applog.ScrubFile(v.conf.Output.Name(i+1), secrets))
	}
	if err != nil {
		v.conf.Log.Error("cannot remove secrets from the app's log files", "error", err)
	}
}

// Mask masks the app's secrets in text that will be logged or sent off this machine.
func (v *Vault) Mask(text string) string {
	if r := v.mask.Load(); r != nil {
		return r.Replace(text)
	}
	return text
}

// MaskError applies Mask to an error's message. The result still matches err in errors.Is.
func (v *Vault) MaskError(err error) error {
	if err == nil || v.Mask(err.Error()) == err.Error() {
		return err
	}
	return &applog.FailureError{Failure: applog.FailureOf(err).Masked(v.Mask), Err: err}
}
