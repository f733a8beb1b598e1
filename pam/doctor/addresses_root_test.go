//go:build root

package doctor

import (
	"os/exec"
	"runtime"
	"syscall"
	"testing"
)

// A pool's host enrols with the first of its addresses that is in the pool's networks.
func TestLoadBalancerVIPIsListedAfterHostsOwnAddresses(t *testing.T) {
	runtime.LockOSThread() // the thread and its namespace end with the test
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	// Not every kernel has the dummy driver, so vip0 only has the flags of such an interface.
	out, err := exec.Command("sh", "-ec", `
		ip link add eth0 type veth peer name vip0
		ip link set vip0 multicast off arp off
		ip address add 10.1.0.100/32 dev lo
		ip address add 10.1.0.101/32 dev vip0
		ip address add 10.1.0.7/24 dev eth0`).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if own := OwnAddresses(); len(own) != 3 || own[0].String() != "10.1.0.7" {
		t.Errorf("got %v", own)
	}
}
