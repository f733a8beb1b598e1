package main

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// activatedName is the name under which the test binary runs printSockets.
const activatedName = "socket-activated"

// printSockets prints the sockets that the agent would serve, closes them, and exits.
func printSockets() {
	if os.Getenv("LISTEN_PID") == "own" {
		os.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
	}
	s, err := listen(slog.New(slog.DiscardHandler))
	if err != nil {
		fmt.Println(err)
		os.Exit(0)
	}
	fmt.Println("PAM:", s.PAM.Addr(), "sshd:", s.Principals.Addr())
	s.PAM.Close()
	s.Principals.Close()
	os.Exit(0)
}

func TestFailureToNotifySystemdOfReadinessIsLogged(t *testing.T) {
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	path := t.TempDir() + "/s"
	for _, socket := range []string{"", path} {
		t.Setenv("NOTIFY_SOCKET", socket)
		notify(logger, "READY=1")
		if (log.Len() == 0) != (socket == "") {
			t.Fatalf("with the socket %q the log has %q", socket, &log)
		}
	}
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	log.Reset()
	notify(logger, "READY=1")
	if err := systemd.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 100)
	if n, err := systemd.Read(got); err != nil || string(got[:n]) != "READY=1" || log.Len() > 0 {
		t.Errorf("got %q, %v; the log has %q", got[:n], err, &log)
	}
}

// The loop that ends revoked grants sends these messages, so it must not wait for a systemd that hangs.
func TestAWatchdogMessageIsDroppedIfSystemdDoesNotRead(t *testing.T) {
	path := t.TempDir() + "/s"
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(30*time.Second, func() { systemd.Close() }).Stop() // ends a wait with another error
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	var log strings.Builder
	for log.Len() == 0 {
		notify(slog.New(slog.NewTextHandler(&log, nil)), daemon.SdNotifyWatchdog)
	}
	if !strings.Contains(log.String(), os.ErrDeadlineExceeded.Error()) {
		t.Errorf("the log has %q", &log)
	}
}
