package sshd

import (
	"net"
	"testing"
)

func TestListeningSocketsAreFoundByProcess(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sockets, err := listening()
	if got := heldBy(sockets, "/proc/self"); err != nil || len(got) != 1 || got[0].String() != l.Addr().String() {
		t.Errorf("this process listens at %v, %v; want %v", got, err, l.Addr())
	}
}
