package listener

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"pim-ssh/pam/clock"
)

func TestQuestionsBeyondTheLimitWaitForTheirTurn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 * maxAtOnce {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	ctx, stop := context.WithCancel(t.Context())
	var open atomic.Int32
	begun, finish, served := make(chan int32), make(chan struct{}), make(chan error)
	go func() {
		served <- New(socket, clock.Clock{}, slog.Default()).Serve(ctx, func(*Conn) {
			begun <- open.Add(1)
			<-finish
			open.Add(-1)
		})
	}()
	for n := range 2 * maxAtOnce {
		if n >= maxAtOnce {
			finish <- struct{}{}
		}
		if at := <-begun; at > maxAtOnce {
			t.Errorf("%d are answered at once", at)
		}
	}
	close(finish)
	if stop(); <-served != nil {
		t.Error("the listener failed")
	}
}
