package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/bench/trial"
)

const missedCodeFlag = "missed-exit-code"

// missedError ends the program with the value of --missed-exit-code.
type missedError struct{ code int }

func (missedError) Error() string { return "the results are correct, but a target was missed" }

func exitCode(err error) int {
	missed, onlyMissed := errors.AsType[missedError](err)
	switch {
	case err == nil:
		return 0
	case onlyMissed:
		return missed.code
	case isUsage(err):
		return 2
	}
	return 1
}

// conclude prints the status to standard error and returns the command's error. failed is an error of measuring or writing.
func (o *output) conclude(cmd *cobra.Command, m *meter, f *trial.File, failed error) error {
	if f.Status != "" {
		failed = errors.Join(failed, m.notes([]string{"status: " + f.Status.Text()}))
	}
	switch {
	case failed != nil || f.Status != trial.StatusMissed || !cmd.Flags().Changed(missedCodeFlag):
		return errors.Join(failed, broken(f))
	case o.missedCode == 0:
		return nil
	}
	return missedError{int(o.missedCode)}
}

// withStatus adds a status, if there is one, as the first field of a JSON object that has other fields.
func withStatus(object json.RawMessage, s trial.Status) json.RawMessage {
	if s == "" {
		return object
	}
	return fmt.Appendf(nil, `{"status":%q,%s`, s, bytes.TrimPrefix(object, []byte("{")))
}

// misses lists the missed targets of all repeats.
func misses(f *trial.File) (lines []string) {
	for _, run := range f.Runs {
		for _, r := range run.Repeats {
			for _, miss := range r.Missed {
				lines = append(lines, run.Title()+": "+miss)
			}
		}
	}
	return lines
}
