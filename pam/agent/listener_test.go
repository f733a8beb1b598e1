//go:build root

package agent

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/pam/clock"
)

func TestListenerQueuesConnectionsBeyondConcurrencyLimit(t *testing.T) {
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
	begun := make(chan int32)
	finish := make(chan struct{})
	served := make(chan error)
	go func() {
		served <- NewListener(socket, clock.Clock{}, slog.Default()).Serve(ctx, func(*Conn) {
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
	stop()
	if <-served != nil {
		t.Error("the listener failed")
	}
}

// Four accounts, one after the other, open more connections than the listener answers at once, and send nothing.
func TestOneAccountCannotExhaustListenerSlotsOfOthersOrRoot(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	uids := make(chan uint32)
	answered := make(chan uint32, 1000)
	over := make(chan time.Time)
	l := NewListener(socket, clock.Clock{After: func(time.Duration) <-chan time.Time { return over }}, slog.Default())
	served := make(chan error)
	go func() {
		served <- l.Serve(ctx, func(c *Conn) {
			if uid := <-uids; uid == 0 || c.moveToShare(ctx, uid) == nil {
				answered <- uid
				<-ctx.Done()
			}
		})
	}()
	connect := func(uid uint32, times, wantAnswered int) {
		for range times {
			conn, err := net.Dial("unix", path)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			uids <- uid
		}
		for range wantAnswered {
			if got := <-answered; got != uid {
				t.Fatalf("uid %d got a place beyond its share", got)
			}
		}
	}
	for uid := range uint32(accountsAtOnce / perAccount) {
		connect(1000+uid, maxAtOnce+1, perAccount)
	}
	connect(2000, 1, 0)
	connect(0, 1, 1)
	close(over)
	stop()
	if <-served != nil || l.shares.Keys()+len(l.shares.All) != 0 {
		t.Errorf("the listener failed, or %d accounts stay", l.shares.Keys())
	}
}
