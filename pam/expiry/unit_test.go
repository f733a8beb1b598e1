package expiry

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/mounttest"
)

// A stopped PID 1 still has its socket, but accepts nothing. One that has crashed has closed it.
func TestErrorNamesAnUnresponsiveSystemd(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	if err := errors.Join(unix.Mount("tmpfs", "/run", "tmpfs", 0, "size=1m"), os.Mkdir("/run/systemd", 0o755)); err != nil {
		t.Fatal(err)
	}
	if _, err := (Systemd{}).Stems(t.Context()); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("without a socket: %v", err)
	}
	socket, err := net.Listen("unix", "/run/systemd/private")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := (Systemd{}).Stems(ctx); !errors.Is(err, ErrNoAnswer) || strings.Contains(err.Error(), "network") {
		t.Errorf("with a socket that accepts nothing: %v", err)
	}
}
