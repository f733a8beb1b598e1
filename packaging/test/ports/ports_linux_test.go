package ports

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"testing"
)

func TestAReservedPortIsFreeAndIsGivenToNobodyElse(t *testing.T) {
	port, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}

	runtime.GC() // it would close a socket that is no longer referenced
	if reserve(port) == nil {
		t.Errorf("port %s was reserved twice", port)
	}

	assigned, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		t.Fatal(err)
	}
	var low, high int
	if _, err := fmt.Sscan(string(assigned), &low, &high); err != nil {
		t.Fatal(err)
	}
	if number, _ := strconv.Atoi(port); low <= number && number <= high {
		t.Errorf("port %s is one that the kernel assigns (%d to %d)", port, low, high)
	}

	listener, err := net.Listen("tcp4", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
}

func TestAPortWithAListenerIsNotReserved(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	if port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port); reserve(port) == nil {
		t.Errorf("port %s was reserved although it is in use", port)
	}
}
