package clitest

import (
	"context"
	"crypto/rand"
	"net"
	"os"
	"syscall"
	"time"

	"pim-ssh/cmd/pim-ssh/cli"
)

// LoopbackEnv returns a cli.Env with this process's output, variables and clock. Its LookupHost uses no DNS and its Dial
// connects only to loopback, so commands do not probe the made-up host addresses that tests use.
func LoopbackEnv() *cli.Env {
	return &cli.Env{Version: "dev", Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv, UID: os.Getuid(),
		Now: time.Now, Random: rand.Reader, LookupHost: lookUpLoopback, Dial: DialLoopback, HostAgent: "no-agent.sock"}
}

// lookUpLoopback resolves localhost and literal IP addresses. Every other name is not found.
func lookUpLoopback(_ context.Context, name string) ([]string, error) {
	if name == "localhost" {
		name = "127.0.0.1"
	}
	if net.ParseIP(name) == nil {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return []string{name}, nil
}

// DialLoopback connects to localhost or a loopback IP address. It fails for any other address without sending a packet.
func DialLoopback(ctx context.Context, network, address string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	found, err := lookUpLoopback(ctx, name)
	if err != nil {
		return nil, err
	}
	if !net.ParseIP(found[0]).IsLoopback() {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ENETUNREACH}
	}
	return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(found[0], port))
}
