package distribute

import (
	"errors"
	"os/exec"
	"strings"
)

// With pieces of 256 KiB it was as fast as with 1 MiB, or up to a tenth faster.
var aria2 = rival{
	name: "aria2", pieceBytes: 256 << 10,
	find: func() (string, error) {
		out, err := exec.Command("aria2c", "--version").Output()
		if err != nil {
			return "", errors.New("no aria2c (Debian: apt-get install aria2)")
		}
		first, _, _ := strings.Cut(string(out), "\n")
		return strings.TrimPrefix(first, "aria2 version "), nil
	},
	words: func(p post) []string {
		// The hook's one line, and the wait, so that starting a process is not measured. The hook stays
		// in the end: aria2 does not wait for it, and with it would go the account of what unpacking took.
		const script = `
printf '#!/bin/sh\n%s\ndate +%%s.%%N >done.tmp && mv done.tmp done\nexec sleep 3600\n' "$1" >hook && chmod +x hook || exit 1
shift
echo ready >ready
read -r line
exec aria2c "$@"`
		unpack := ""
		if p.unpack != "" {
			unpack = p.unpack + " || exit 1"
		}
		return append([]string{"sh", "-c", script, "sh", unpack}, aria2Args(p)...)
	},
}

func aria2Args(p post) []string {
	args := []string{
		"--no-conf", "--dir=.", "--disable-ipv6", "--console-log-level=warn", "--summary-interval=0",
		"--enable-dht=false", "--enable-dht6=false", "--bt-enable-lpd=false", "--listen-port=6881",
		"--bt-max-peers=0", "--max-overall-upload-limit=0", "--max-overall-download-limit=0",
		"--seed-ratio=0.0", "--bt-tracker-interval=5",
		"--file-allocation=none", "--disk-cache=64M", "--auto-save-interval=0", "--allow-overwrite=true",
		"--on-bt-download-complete=./hook",
	}
	if p.seed {
		args = append(args, "--bt-seed-unverified=true")
	}
	return append(args, p.torrent)
}
