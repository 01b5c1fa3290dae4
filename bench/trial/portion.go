package trial

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// PercentVar adds a parameter that is written like 5%, and held as a share between 0 and 1.
func PercentVar(params *pflag.FlagSet, p *float64, name string, value float64, usage string) {
	*p = value
	params.Var((*percent)(p), name, usage)
}

type percent float64

func (p *percent) Set(text string) error {
	share, err := starling.ParsePercent(text)
	*p = percent(share)
	return err
}

func (p *percent) String() string { return Number(float64(*p)*100) + "%" }

func (p *percent) Type() string { return "percentage" }

// Portion is a parameter that is a part of some size, written like 5% or 20MB. At most one field is set.
type Portion struct {
	Share float64
	Bytes int64
}

// Of returns the portion's bytes, which are at most those of the whole.
func (p *Portion) Of(whole int64) int64 { return min(whole, p.Bytes+int64(p.Share*float64(whole))) }

// Set implements pflag.Value.
func (p *Portion) Set(text string) error {
	*p = Portion{}
	if strings.HasSuffix(strings.TrimSpace(text), "%") {
		return (*percent)(&p.Share).Set(text)
	}
	// A bare number could be meant as a share, as a percentage or as bytes.
	if err := (*bytes)(&p.Bytes).Set(text); err != nil || p.Bytes < 0 || !strings.Contains(text, "B") {
		return fmt.Errorf("%.40q: want a percentage like 5%%, or a size like 20MB", text)
	}
	return nil
}

func (p *Portion) String() string {
	switch {
	case p.Bytes == 0:
		return (*percent)(&p.Share).String()
	case p.Bytes%1e6 != 0:
		return sizeText(p.Bytes) + "B"
	}
	return sizeText(p.Bytes)
}

// Type implements pflag.Value.
func (p *Portion) Type() string { return "portion" }
