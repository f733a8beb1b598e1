package web

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
)

func TestThreat_WebUIClosesConnectionFromAnotherUnixAccount(t *testing.T) {
	for uid, answers := range map[int]bool{os.Getuid(): true, os.Getuid() + 1: false} {
		listener, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		page := &httptest.Server{Listener: ownConnections{listener, envOf(uid, nil)},
			Config: &http.Server{Handler: http.NotFoundHandler()}}
		page.Start()
		answer, err := page.Client().Get(page.URL)
		if err == nil {
			answer.Body.Close()
		}
		if (err == nil) != answers {
			t.Errorf("a page of uid %d, called by uid %d: %v", uid, os.Getuid(), err)
		}
		page.Close()
	}
}
