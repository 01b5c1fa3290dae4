package artifact_test

import (
	"context"
	"fmt"
	"os"

	"github.com/starlingdeploy/starling/artifact"
)

// Pack splits a directory into chunks and returns the manifest that describes it.
func ExamplePack() {
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	dir, err := os.MkdirTemp("", "output")
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()
	root, err := os.OpenRoot(dir)
	check(err)
	defer func() { check(root.Close()) }()
	check(root.WriteFile("hello.txt", []byte("hello"), 0o644))

	manifest, err := artifact.Pack(context.Background(), root, func(p artifact.Piece) error {
		// Store a copy of p.Data under p.Digest here. Calls may be concurrent.
		fmt.Printf("chunk: %s\n", p.Data)
		return nil
	})
	check(err)
	fmt.Println("file:", manifest.Files[0].Path)
	// Output:
	// chunk: hello
	// file: hello.txt
}
