// Command shop is a web app that always passes its health check. Files in the directory given as its argument break it:
// VERSION.fail and outage make it answer 500, and VERSION.crash makes it exit.
package main

import (
	"log"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// latency is long enough that a busy host does not make a release look slower.
const latency = 100 * time.Millisecond

func exists(name string) bool {
	_, err := os.Stat(filepath.Join(os.Args[1], name))
	return err == nil
}

func main() {
	text, err := os.ReadFile("version")
	if err != nil {
		log.Fatal(err)
	}
	version := string(text)
	http.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if exists(version + ".crash") {
			log.Fatal("crashing")
		}
		time.Sleep(latency)
		w.Header().Set("Version", version)
		if r.URL.Path == "/error" || exists(version+".fail") || exists("outage") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
