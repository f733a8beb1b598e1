//go:build root && slow

package company

import (
	"fmt"
	"net"
	"os/exec"
	"testing"
	"time"
)

// setUpOwnNetwork brings up loopback in a new network namespace. It lowers the priority of the local routing rule, so
// that cutLink's rules can take precedence.
func setUpOwnNetwork(t *testing.T) {
	if routes, err := exec.Command("ip", "route", "show", "table", "all").Output(); err != nil || len(routes) > 0 {
		t.Fatalf("this is not a new network namespace: %s%v", routes, err)
	}
	shell(t, "/", "ip link set lo up; ip rule add pref 100 lookup local; ip rule delete pref 0")
	sshPort, err := net.Listen("tcp", ":22") // acts as every host's sshd when a command probes an address
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sshPort.Close() })
}

func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, output)
	}
}

func (c *company) newAddress() string {
	c.serial++
	return fmt.Sprintf("127.1.%d.%d", c.serial/200, 1+c.serial%200)
}

func (c *company) addressOf(host string) string {
	if c.addresses[host] == "" {
		c.addresses[host] = c.newAddress()
	}
	return c.addresses[host]
}

// cutLink blocks traffic between two brokers in one or both directions, checks that doctor reports it and that access
// still works, and repairs the link.
func (c *company) cutLink() {
	for _, h := range c.hosts {
		h.switchOn() // do this first, because host list cannot see hosts that connect to a cut-off broker
	}
	from := c.anyBroker()
	to := c.anyBroker()
	cut := func(from, to *companyBroker) {
		c.trace("# %s no longer reaches %s", from.name, to.name)
		ip, port, _ := net.SplitHostPort(to.address)
		shell(c.t, "/", fmt.Sprintf("ip rule add pref 1 uidrange %d-%[1]d to %s dport %s prohibit", from.uid, ip, port))
	}
	cut(from, to)
	named := from.name + " cannot reach " + to.name
	if c.choices.IntN(2) == 0 {
		cut(to, from)
		named += "|" + to.name + " cannot reach " + from.name
	}
	c.awaitOutput("doctor", named)
	c.checkAccessWorks()
	c.trace("# the link is repaired")
	shell(c.t, "/", "while ip rule delete pref 1; do :; done")
	c.checkCluster()
}

// renumberHost changes a host's IP address during a grant, and updates the address as the host's finding suggests. A pool
// host renews its token instead.
func (c *company) renumberHost() {
	pc, a := c.openGrant()
	h := a.host
	h.stop()
	delete(c.addresses, h.name)
	h.address = c.addressOf(h.name)
	c.trace("# %s now has the address %s", h.name, h.address)
	if h.pool != nil {
		c.markReached("a pool's host is renumbered")
		h.pool.Settings.Address = h.address
		c.advanceClocks(time.Second) // its new token must be newer
		h.start()
		c.runPoolTimers()
	} else {
		c.markReached("a host is renumbered")
		c.expectAlerts("host_finding policy_change")
		h.start()
		c.awaitOutput("host show --json "+h.name, `"ready":false`)
		hint := c.awaitOutput("host show "+h.name, `host address \S+ \S+`)
		c.withoutOverlap(func() { c.revise(c.otherSteward(""), "%s", hint) })
	}
	c.checkHostList()
	c.checkAdmitted(pc, a)
	pc.do("cancel %s", a.id)
	c.checkEnds(a)
}

// renumberBroker changes the address of b2 or b3. b1 keeps its address, because CI jobs use the signed policy file from
// the first day.
func (c *company) renumberBroker() {
	c.markReached("a broker is renumbered")
	c.expectAlerts("policy_change")
	b := c.brokers[c.pick("b2", "b3")]
	b.stop()
	b.listenAt(c.newAddress() + ":7443")
	b.start()
	c.withoutOverlap(func() { c.revise(c.otherSteward(""), "policy edit brokers.%s.address=%s", b.name, b.address) })
	c.checkCluster()
}
