package main

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/cmd/internal/program"
)

// listenAt listens on a TCP address. Accepted connections time out if the peer disappears.
//
// During boot, the machine may not have the address yet, or its name may not resolve. listenAt then retries instead of
// failing, because systemd stops restarting a service after ten quick failures.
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
