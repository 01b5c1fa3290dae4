// Command metered adds 100 requests to its metrics at each scrape. One counts as failed, or four if the directory given
// as its argument contains a file named after its deployment.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
)

func main() {
	var good, bad atomic.Int64
	http.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) {
		failed := int64(1)
		if _, err := os.Stat(filepath.Join(os.Args[1], os.Getenv("STARLING_DEPLOYMENT"))); err == nil {
			failed = 4
		}
		fmt.Fprintf(w, "http_requests_total{code=\"200\"} %d\nhttp_requests_total{code=\"500\"} %d\n", good.Add(100-failed), bad.Add(failed))
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
