// Package ports reserves TCP ports on loopback for tests that must name a port before their program listens on it.
// Listening on port 0 and closing the listener does not reserve one, because the kernel can then give that port to any
// other listener or outgoing connection.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// Reserved ports are 20000 to 29999. By default, Linux assigns ports from 32768 upwards.
const first, count = 20000, 10000

// locks holds one UDP socket for each reserved port, with the same number. It keeps other calls of Reserve from
// choosing that port, in any process, and leaves the TCP port free.
var locks struct {
	sync.Mutex
	held []net.PacketConn
}

// Reserve returns a free TCP port of 127.0.0.1, which stays reserved until this process exits.
func Reserve() (string, error) {
	var err error
	for range 100 {
		port := strconv.Itoa(first + rand.IntN(count))
		if err = reserve(port); err == nil {
			return port, nil
		}
	}
	return "", fmt.Errorf("cannot reserve a port: %w", err)
}

func reserve(port string) error {
	address := net.JoinHostPort("127.0.0.1", port)
	lock, err := net.ListenPacket("udp4", address)
	if err != nil {
		return err
	}

	// A program that is not one of our tests may be listening there. Do not find out by listening: a child that another
	// test forks meanwhile would keep the port until its exec.
	if conn, err := net.Dial("tcp4", address); err == nil {
		conn.Close()
		lock.Close()
		return fmt.Errorf("%s is in use", address)
	}

	locks.Lock()
	defer locks.Unlock()
	locks.held = append(locks.held, lock)
	return nil
}
