package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/uplink/link"
)

// TestMain runs main when the test binary is started under the name pim-keyfetch.
func TestMain(m *testing.M) {
	if os.Args[0] == "pim-keyfetch" {
		main()
		return
	}
	os.Exit(m.Run())
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func command(args ...string) *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: append([]string{"pim-keyfetch"}, args...)}
}

// exitCode runs pim-keyfetch and returns its exit code. With a connection as stdin, this is how systemd runs it.
func exitCode(stdin *os.File, args ...string) int {
	defer stdin.Close()
	cmd := command(args...)
	cmd.Stdin = stdin
	_ = cmd.Run() // the caller checks the exit code
	return cmd.ProcessState.ExitCode()
}

// serveOnce returns a socket that starts pim-keyfetch for the first connection.
func serveOnce(t *testing.T) (socket string, exit <-chan int) {
	socket = filepath.Join(t.TempDir(), "s")
	exited := make(chan int, 1)
	listener := must(net.ListenUnix("unix", &net.UnixAddr{Name: socket}))
	go func() {
		defer listener.Close()
		conn := must(listener.AcceptUnix())
		stdin := must(conn.File())
		conn.Close()
		exited <- exitCode(stdin)
	}()
	return socket, exited
}

func TestKeyFetchRequiresProvidersValidTLSCertificate(t *testing.T) {
	provider := brokertest.NewProvider(t, "corp")
	server := hosttest.NewKeyServer(t, provider)
	doc := brokertest.New(t, nil).NextPolicy(func(doc *policy.Document) { server.AddTo(doc, provider) })
	own := doc.Issuers["corp"].KeySource()
	for says, from := range map[string]policy.KeySource{"": own, "certificate": {URL: own.URL}} {
		socket, exit := serveOnce(t)
		pipe := must(server.Dial())
		keys, err := link.KeyFetcher{Socket: socket}.Fetch(t.Context(), from, pipe)
		pipe.Close()
		if (says == "" && (err != nil || len(keys) != 1 || keys[0].ID != provider.Key.ID)) ||
			(says != "" && (err == nil || keys != nil || !strings.Contains(err.Error(), says))) {
			t.Fatalf("got %v and %v, want %q", keys, err, says)
		}
		if code := <-exit; code != 0 {
			t.Errorf("exit code %d", code)
		}
	}
}

func TestInvalidRequestToTheKeyFetcherGetsAnErrorThatSaysWhy(t *testing.T) {
	const versions = "have different versions"
	file := must(os.Open(os.DevNull))
	defer file.Close()
	pair := must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	for _, c := range []struct {
		rights     []byte
		call, says string
	}{
		{nil, "", "the call has no file descriptor"},
		{unix.UnixRights(int(file.Fd())), "", "did not receive a pipe"},
		{unix.UnixRights(pair[0]), "C\x00\x00\x00\x09{}", versions},
		{unix.UnixRights(pair[0]), "R\x00\x00\x00\x02{}", versions},
		{unix.UnixRights(pair[0]), "C\x00\x00\x00\x07{\"a\":1}", versions},
	} {
		socket, exit := serveOnce(t)
		root := must(net.DialUnix("unix", nil, &net.UnixAddr{Name: socket}))
		_, _, err := root.WriteMsgUnix([]byte("\x00"+c.call), c.rights, nil)
		if err != nil || root.CloseWrite() != nil {
			t.Fatal(err)
		}
		kind, body, err := link.Read(root, 1000)
		if kind != link.KindFailed || !strings.Contains(string(body), c.says) {
			t.Errorf("%q: got %c %q, %v; want %q", c.call, kind, body, err, c.says)
		}
		root.Close()
		<-exit
	}
}

func TestExitCodeIs1AfterAgentHangUpAnd2ForBadUsage(t *testing.T) {
	hungUp := func() *os.File {
		pair := must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
		unix.Close(pair[1])
		return os.NewFile(uintptr(pair[0]), "socket")
	}
	if code := exitCode(hungUp()); code != 1 {
		t.Errorf("after the agent has hung up: %d", code)
	}
	if code := exitCode(hungUp(), "extra"); code != 2 {
		t.Errorf("with an argument: %d", code)
	}
	cmd := command()
	if said, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 2 || !strings.HasPrefix(string(said), "usage:") {
		t.Errorf("without a socket: %v, %q", cmd.ProcessState, said)
	}
}
