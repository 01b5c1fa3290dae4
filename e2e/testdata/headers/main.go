// Command headers answers with the request's headers, and names its deployment in a response header.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
)

func main() {
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Deployment", os.Getenv("STARLING_DEPLOYMENT"))
		fmt.Fprintln(w, "Host:", r.Host)
		for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Forwarded-Proto", "X-Real-IP"} {
			for _, value := range r.Header.Values(name) {
				fmt.Fprintf(w, "%s: %s\n", name, value)
			}
		}
	})))
}
