package web

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/cmd/pim-ssh/cli"
)

func envOf(uid int, variables map[string]string) *cli.Env {
	return &cli.Env{UID: uid, Getenv: func(name string) string { return variables[name] }}
}

func TestThreat_WebUILaunchLinkWorksOnceAndOnlyForSameUnixAccount(t *testing.T) {
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp4", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	listed := conn.LocalAddr().String()
	const unlisted = "127.0.0.1:1"
	wsl := map[string]string{"WSL_DISTRO_NAME": "Ubuntu"}
	for name, c := range map[string]struct {
		env     *cli.Env
		from    string
		follows bool
	}{
		"the own account":     {envOf(os.Getuid(), nil), listed, true},
		"another account":     {envOf(os.Getuid()+1, nil), listed, false},
		"an unknown account":  {envOf(os.Getuid(), nil), unlisted, false},
		"the Windows browser": {envOf(os.Getuid(), wsl), unlisted, true},
	} {
		s := &server{env: c.env, at: listener.Addr().(*net.TCPAddr).AddrPort(), secret: "SECRET"}
		link, _, err := s.browserLink("linux", s.address())
		if err != nil || strings.Contains(link, s.secret) {
			t.Fatalf("%s: %s, %v", name, link, err)
		}
		follows := func(url string) bool {
			request := httptest.NewRequest("GET", url, nil)
			request.RemoteAddr = c.from
			answer := httptest.NewRecorder()
			s.guard(http.NotFoundHandler()).ServeHTTP(answer, request)
			return answer.Header().Get("Location") == s.address()
		}
		if follows(link + "X") {
			t.Errorf("%s follows another link", name)
		}
		if got := follows(link); got != c.follows {
			t.Errorf("%s follows the link: %t", name, got)
		}
		if follows(link) {
			t.Errorf("%s follows the link a second time", name)
		}
	}

	if !isOwn(envOf(1000, wsl), "0") || isOwn(envOf(1000, wsl), "1001") || isOwn(envOf(1000, nil), "0") {
		t.Error("only root, and only under WSL, may relay the user's connections")
	}
}

func TestWebUILaunchLinkExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{}
		if _, _, err := s.browserLink("linux", s.address()); err != nil || !s.ticket.isValid.Load() {
			t.Fatalf("no valid link: %v", err)
		}
		time.Sleep(2*time.Minute + time.Second) // on synctest's clock
		if s.ticket.isValid.Load() {
			t.Error("the link is still valid")
		}
	})
}

func TestBrowserIsLaunchedThroughAPrivateFileOnSystemsOtherThanLinux(t *testing.T) {
	s := &server{env: envOf(os.Getuid(), map[string]string{"XDG_RUNTIME_DIR": t.TempDir()}), secret: "SECRET"}
	link, remove, err := s.browserLink("darwin", s.address())
	if err != nil {
		t.Fatal(err)
	}
	path := strings.TrimPrefix(link, "file://")
	if page, err := os.ReadFile(path); !strings.Contains(string(page), s.address()) {
		t.Fatalf("%s: %q, %v", link, page, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("%s is not private: %v", path, err)
	}
	remove()
	if _, err := os.Stat(path); err == nil {
		t.Errorf("%s is left behind", path)
	}
}
