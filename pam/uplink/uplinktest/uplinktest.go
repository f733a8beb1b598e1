// Package uplinktest runs the real uplink inside a test's process, on a socket of its own, so that tests of the agent
// reach their brokers as a host does. It serves no metrics.
package uplinktest

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/pam/uplink"
	"pim-ssh/pam/uplink/link"
)

// Start runs an uplink until the test ends.
func Start(t testing.TB) link.Uplink {
	t.Helper()
	dir, err := os.MkdirTemp("", "uplink") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	at := link.Uplink{Socket: filepath.Join(dir, "sock")}
	listener, err := net.Listen("unix", at.Socket)
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error)
	go func() { served <- new(uplink.Server).Serve(ctx, listener) }()
	t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return at
}
