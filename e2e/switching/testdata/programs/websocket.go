package main

import (
	"context"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gorilla/websocket"
)

// serveWebSocket answers each message with the release's name. Once ctx has ended, answers ask the client
// to reconnect, and the server exits when all clients have left.
func serveWebSocket(ctx context.Context, ln net.Listener) error {
	var sessions sync.WaitGroup
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sessions.Add(1)
		defer sessions.Done()
		if release == "bad" {
			http.Error(w, release, http.StatusInternalServerError)
		} else if websocket.IsWebSocketUpgrade(r) {
			if err := converse(ctx, w, r); !websocket.IsCloseError(err, websocket.CloseNormalClosure) {
				log.Print(err)
			}
		}
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(ln) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	err := server.Shutdown(context.WithoutCancel(ctx))
	sessions.Wait()
	return err
}

func converse(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	conn, err := new(websocket.Upgrader).Upgrade(w, r, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	for {
		if _, _, err := conn.ReadMessage(); err != nil {
			return err
		}
		time.Sleep(workTime)
		answer := release
		if ctx.Err() != nil {
			answer += " reconnect"
		}
		if err := conn.WriteMessage(websocket.TextMessage, []byte(answer)); err != nil {
			return err
		}
	}
}
