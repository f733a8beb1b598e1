package web

import (
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"html"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"pim-ssh/cmd/pim-ssh/cli"
)

// ticket is a path that redirects to the secret address. It works once, and only for the user's own account.
type ticket struct {
	path, target string
	isValid      atomic.Bool
}

// browserLink returns a URL that redirects to address without containing its secret, because every local account can
// read the browser's arguments. On Linux it is a one-time ticket, since a browser in a snap or outside WSL cannot read
// our files. Other systems cannot identify the connecting account, so there it is a private file. The caller must call
// remove, even after an error.
func (s *server) browserLink(system, address string) (link string, remove func(), err error) {
	if system == "linux" {
		s.ticket.path = "/" + rand.Text()
		s.ticket.target = address
		s.ticket.isValid.Store(true)
		time.AfterFunc(2*time.Minute, func() { s.ticket.isValid.Store(false) }) // expire the ticket in case no browser uses it
		return "http://" + s.at.String() + s.ticket.path, func() {}, nil
	}

	dir, err := s.env.RuntimeDir()
	if err != nil {
		return "", func() {}, err
	}
	path := filepath.Join(dir, fmt.Sprintf("web-%d.html", os.Getpid()))
	page := fmt.Sprintf(`<!doctype html><title>pim-ssh</title><meta http-equiv="refresh" content="0;url=%s">`,
		html.EscapeString(address))
	err = cli.WriteFile(path, []byte(page), 0o600)
	file := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(path), "/")}
	return file.String(), func() { os.Remove(path) }, err
}

// useTicket reports whether the request may follow the ticket, which is then used up.
func (s *server) useTicket(r *http.Request) bool {
	if subtle.ConstantTimeCompare([]byte(r.URL.Path), []byte(s.ticket.path)) != 1 {
		return false
	}
	from, err := net.ResolveTCPAddr("tcp", r.RemoteAddr)
	if err != nil || !isOwn(s.env, peerUID(from, net.TCPAddrFromAddrPort(s.at))) {
		return false
	}
	return s.ticket.isValid.Swap(false)
}
