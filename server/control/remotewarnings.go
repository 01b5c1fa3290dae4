package control

import (
	"fmt"
	"regexp"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// warningOmitted says that another region has more warnings or unhealthy apps than it sends.
const warningOmitted starling.WarningKind = "omitted"

func omissionWarnings(region string, dir *rpc.Directory) (out []starling.Warning) {
	add := func(n int, what string) {
		if n > 0 {
			out = append(out, starling.Warning{
				Kind: warningOmitted, Region: region, Subject: what, Text: fmt.Sprintf("%s that are not listed here: %d", what, n),
				Hint: "`starling status --full --region " + region + "` lists them",
			})
		}
	}
	add(dir.OmittedAilments, "unhealthy apps")
	add(dir.OmittedWarnings, "warnings")
	return out
}

var regionalCommandRE = regexp.MustCompile("`starling (node (list|status|drain|undrain|cordon|revoke|remove|token)|cell list|server force-leave)[^`]*")

// RemoteHint returns a warning's hint with commands that work at the address of any region.
func RemoteHint(w starling.Warning) string {
	return regionalCommandRE.ReplaceAllStringFunc(w.Hint, func(command string) string { return command + " --region " + w.Region })
}
