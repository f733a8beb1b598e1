//go:build lab && slow

package lab

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha512"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/uplink/link"
)

// An attacker runs the uplink of an enforcing host. Nothing opens that people did not sign, root signs nothing for it but
// handshakes, and a window ends on time whatever it sends.
func TestCompromisedNetworkProcessOfTheAgentCannotGrantOrProlongAccess(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	uplink := startHostileUplink(t, s)
	attacked := &attack{hostLab: s, bobsSecondKey: pool.bobsSecondKey, securityKeys: pool.securityKeys,
		sameKeysDeployment: forger.Attacker{Deployment: s.deployment}.SameKeysDeployment(), broker: uplink.Broker}
	g := hostileUplink{attacked.open(t, s.hosts[0]), uplink}
	g.brokerLink = attackersBroker
	g.checkHonestGrant(t)
	t.Run("forged dossiers", func(t *testing.T) {
		g.tryAll(t, slices.DeleteFunc(slices.Clone(forgeries), func(f forgery) bool { return !f.overStream }))
	})
	t.Run("a revoked grant, shown again", g.replay)
	t.Run("requests to sign", g.signing)
	t.Run("bytes that are no frames", g.garbage)
	t.Run("forged policies", func(t *testing.T) {
		g.tryPolicies(t, slices.DeleteFunc(slices.Clone(forgedPolicies), func(p forgedPolicy) bool { return !p.overStream }))
	})
	t.Run("a window ends on time", g.windowEnds)
}

// hostileUplink is a host on which the attacker has replaced the program pim-uplink.
type hostileUplink struct {
	*attackedHost
	uplink *forger.Uplink
}

// startHostileUplink replaces pim-uplink on the lab's first host with the attacker's server, and waits until the agent
// has connected.
func startHostileUplink(t *testing.T, s *hostLab) *forger.Uplink {
	dir, err := os.Open(s.Tree(t, s.hosts[0]) + "/srv")
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/uplink.sock", dir.Fd())})
	if err != nil {
		t.Fatal(err)
	}
	listener.SetUnlinkOnClose(false)
	uplink := forger.Attacker{Deployment: s.deployment}.ServeUplink(listener)
	s.root(t, s.hosts[0], "systemctl stop pim-uplink.socket && systemctl mask -q --runtime pim-uplink.socket && "+
		"ln -s /srv/uplink.sock /run/pim-ssh/uplink.sock && systemctl restart pim-hostd").Want(t, 0)
	wait.Within(t, "the agent's stream", timeout, func() bool { return uplink.Streams() > 0 })
	return uplink
}

// sendFrames makes the uplink send well-formed frames again, and waits until the agent has opened a new stream.
func (g hostileUplink) sendFrames(t *testing.T) {
	t.Helper()
	before := g.uplink.Watches()
	g.uplink.WriteStreams(nil)
	wait.Within(t, "a new stream", timeout, func() bool { return g.uplink.Watches() > before })
}

func (g hostileUplink) replay(t *testing.T) {
	key := brokertest.Key(t)
	d := g.deployment.Dossier("erin", "keeper", hostName(g.host), 600, key, "gwen")
	g.show(t, d)
	g.awaitGrant(t, d)
	g.end(t, d)
	g.broker.ForgetShown()
	g.show(t, d)
	g.sendFrames(t)
	g.checkHonestGrant(t) // once this has worked, the host has read the replayed proof
	g.wantNothingStarts(t, d, "erin", "postgres", forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key))
	g.broker.ForgetShown()
}

func (g hostileUplink) signing(t *testing.T) {
	report := []byte(`{"v":1,"kind":"report","what":"ended"}`)
	hash := sha512.Sum512(report)
	signed := append([]byte("SSHSIG"), ssh.Marshal(struct{ Namespace, Reserved, Algorithm, Hash string }{
		statement.KindReport.Namespace(), "", "sha512", string(hash[:])})...)
	identity, signature, err := g.uplink.AskToSign(signed[:48])
	if err != nil || ed25519.Verify(identity, signed[:48], signature) ||
		!ed25519.Verify(identity, append([]byte(link.HandshakePrefix), signed[:48]...), signature) {
		t.Errorf("48 bytes must be signed as a handshake, and as nothing else: %v", err)
	}
	if _, signature, err := g.uplink.AskToSign(signed); err == nil {
		t.Errorf("root SIGNED a report: %x", signature)
	}
	g.sendFrames(t)
}

// endless writes malformed frames to w until a write fails.
func endless(w io.Writer) {
	for link.Write(w, link.KindItem, []byte("granted: everything")) == nil {
	}
}

func (g hostileUplink) garbage(t *testing.T) {
	agent := g.run(t, "systemctl show -P MainPID pim-hostd")
	for i, c := range []struct {
		write func(io.Writer)
		why   string
	}{
		{func(w io.Writer) { _, _ = io.WriteString(w, "I\xff\xff\xff\xff") }, "a message of 4294967295 bytes is too large"},
		{func(w io.Writer) { _ = link.Write(w, link.KindItem, bytes.Repeat([]byte("x"), watch.MaxFrame+1)) }, "a message of 4194305 bytes is too large"},
		{func(w io.Writer) { _ = link.Write(w, link.KindAsk, nil) }, "kind 'A' instead of 'I'"},
		{func(w io.Writer) {
			_ = link.Write(w, link.KindFailed, []byte(`{"kind":"denied","message":"one\u001b[2J\nline"}`))
		}, "one [2J line"},
		{func(io.Writer) {}, "pim-uplink is not working: it is not responding"},
	} {
		since := g.journalEnd(t)
		g.uplink.WriteStreams(func(w io.Writer) {
			// Send a valid frame with an index first, so that the agent reconnects quickly.
			_ = link.Write(w, link.KindItem, fmt.Appendf(nil, `{"index":%d,"beat":"%s"}`, i, brokertest.Now()))
			c.write(w)
		})
		g.wantJournal(t, since, c.why)
		if out := g.sudo(t, "alice", "postgres"); strings.Contains(out, "uid=") {
			t.Errorf("SUDO for alice after %q:\n%s", c.why, out)
		}
	}
	g.sendFrames(t)
	g.checkHonestGrant(t)
	if now := g.run(t, "systemctl show -P MainPID pim-hostd"); strings.TrimSpace(now) != strings.TrimSpace(agent) {
		t.Errorf("the agent was restarted: pid %s, then %s", agent, now)
	}
}

// windowEnds checks that a grant ends on time even if the uplink omits the approval that shortened it, and then floods
// the agent.
func (g hostileUplink) windowEnds(t *testing.T) {
	key := brokertest.Key(t)
	d := g.deployment.Dossier("alice", "db-admin", hostName(g.host), 600, key, "bob")
	g.show(t, d)
	g.awaitGrant(t, d)
	g.startSleep(t, g.host, "7951")
	_, grant := g.endSoon(t, g.host, d)
	g.show(t, d)
	g.uplink.WriteStreams(endless)
	until(grant.Until, endsBy)
	if left := g.processesMatching(t, g.host, " sleep 7951$"); left != "" {
		t.Errorf("ALIVE after the end:\n%s", left)
	}
	g.sendFrames(t)
	g.checkHonestGrant(t) // once this has worked, the host has read the longer grant again
	g.wantNothingStarts(t, d, "alice", "postgres", forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key))
}
