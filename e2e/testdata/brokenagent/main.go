// Command brokenagent answers --version. As an agent it crashes, or it hangs if its file ends in "hang".
package main

import (
	"bytes"
	"os"
	"os/signal"
	"time"
)

func main() {
	if os.Args[1] == "--version" {
		return
	}
	if self, err := os.ReadFile("/proc/self/exe"); err == nil && bytes.HasSuffix(self, []byte("hang")) {
		signal.Ignore()
		time.Sleep(time.Hour)
	}
	panic("this agent is broken")
}
