package main

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"pim-ssh/broker/backoff"
	"pim-ssh/cmd/internal/program"
)

// listenAt is net.Listen for TCP. Accepted connections end when the other side has disappeared. It waits for an
// address or a name that the machine does not have yet, as at boot: after ten quick failures, systemd would give up.
func listenAt(ctx context.Context, address string) (net.Listener, error) {
	config := net.ListenConfig{Control: setUserTimeout}
	if err := program.CheckAddress(address); err != nil {
		return nil, err
	}
	for {
		listener, err := config.Listen(ctx, "tcp", address)
		_, isUnresolved := errors.AsType[*net.DNSError](err)
		if !isUnresolved && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return listener, err
		}
		program.NewLog().Warn("waiting for the listen address; if it is wrong, change it and restart the broker", "error", err)
		if !backoff.Sleep(ctx, 3*time.Second) {
			return nil, err
		}
	}
}
