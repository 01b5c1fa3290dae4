// Command provider runs the identity provider for the web page's tests. It prints its issuer URL, locks each user named
// on standard input, and exits at EOF.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"

	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

func main() {
	p, err := signintest.NewProvider()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(p.URL)
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		p.Lock(in.Text())
	}
	if err := in.Err(); err != nil {
		log.Fatal(err)
	}
}
