//go:build root

package agent

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

func sshdAccount(user string) *wire.Account { return &wire.Account{Service: "sshd", User: user} }

func TestLoginThatHasGroupsFromSeveralGrantsEndsWhenAnyOfThemEnds(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup,
		"own": func(r *policy.Role) { withGroup(r); r.OwnAccount = policy.OwnAccountOpen }})
	byKey := &wire.Open{Service: "sshd", User: "alice", AuthInfo: "password\n"}
	h.grant("alice", "db-login", 300)
	h.grant("erin", "www", 400)
	h.wantRefusal(byKey, h.process(0, "sshd"), "is changing the groups")
	h.wantRefusal(sshdAccount("alice"), h.process(0, "sshd"), "is changing the groups")

	first := h.grant("alice", "www", 600)
	second := h.grant("alice", "own", 900)
	h.wantSession(byKey, h.process(0, "sshd"), first, second)
	h.wantSession(h.loginWith("alice", second), h.process(0, "sshd"), first, second)
	if got, _ := h.ask(sshdAccount("alice"), h.process(0, "sshd")); !got.Allow || got.Seconds > 600 || got.Seconds == 0 {
		t.Errorf("%+v", got)
	}

	h.m.Clock.Pass(601 * time.Second)
	h.wantRefusal(byKey, h.process(0, "sshd"), "are being removed")
	h.wantRefusal(h.loginWith("alice", second), h.process(0, "sshd"), "are being removed")
	h.step()
	h.wantSession(byKey, h.process(0, "sshd"), second)

	h.ledger.SetCopied(true) // the groups are taken back, and the grant stays open
	h.step()
	h.wantRefusal(byKey, h.process(0, "sshd"), "is changing the groups")
}

func TestNewSessionsAreRefusedFromExactMomentOfExpiry(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	g, _ := h.ledger.Lookup(d.Stem())
	h.m.Clock.Set(0, g.Until.Std().Sub(h.clock.Wall())-1) // only the boot clock, which the ledger does not check
	h.shell("postgres", d)
	h.m.Clock.Set(0, 1)
	h.wantRefusal(h.loginWith("postgres", d), h.process(0, "sshd"), "has expired")
	h.wantRefusal(sshdAccount("postgres"), h.process(0, "sshd"), "has expired")
	h.wantRefusal(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), "has expired")
	h.step()
	h.m.WantPresent(d.Stem(), false)
}

func TestLoginRefusalSaysWhatIsWrong(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	sshd := h.process(0, "sshd")
	h.give(h.d.Dossier("alice", "root", "db2", 600, h.d.Keys["alice"], "bob", "carol"))
	h.wantRefusal(sshdAccount("root"), sshd, "no active grant allows logging in")
	h.wantRefusal(&wire.Open{Service: "sshd", User: "postgres", AuthInfo: "password\n"}, sshd, "exactly one certificate")
	for why, principals := range map[string][]string{"0 principals": nil, "is not a grant": {"postgres"}} {
		cert := h.d.Certificate(d, h.d.Keys["alice"], func(c *ssh.Certificate) { c.ValidPrincipals = principals })
		info := "publickey " + string(ssh.MarshalAuthorizedKey(cert))
		h.wantRefusal(&wire.Open{Service: "sshd", User: "postgres", AuthInfo: info}, sshd, why)
	}
	login := h.loginWith("postgres", d)
	h.revoke(d)
	h.wantRefusal(login, sshd, "has ended")
}

func TestAgentAcceptsCAKeyFromSSHDWithOrWithoutItsTypePrefix(t *testing.T) {
	h := newManualHost(t, nil)
	cert := h.d.Certificate(h.grant("alice", "db-admin", 600), h.d.Keys["alice"], nil)
	ca := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(cert.SignatureKey)))
	for name, want := range map[string]bool{ca: true, strings.Fields(ca)[1]: true, "AAAA": false} {
		got, _ := h.ask(&wire.Principals{Account: "postgres", KeyType: cert.Type(), CA: name,
			Certificate: base64.StdEncoding.EncodeToString(cert.Marshal())}, h.process(hosttest.HelperUID, "pim-principals"))
		if got.Allow != want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestLoginIsRefusedIfProcessCannotBeMovedIntoGrantUnit(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	reused := h.process(0, "sshd")
	exited := *reused
	exited.Pidfd = -1 // the caller has gone, and another process has its pid
	h.wantRefusal(h.loginWith("postgres", d), &exited, "cannot move the process")
	h.must(h.m.Units.Close(t.Context(), d.Stem()))
	for range 2 { // with a prepared cgroup, and without
		h.wantRefusal(h.loginWith("postgres", d), h.process(0, "sshd"), "cannot move the process")
	}
}

func TestRefusalExplainsWhyGrantCannotBeUsed(t *testing.T) {
	h := newManualHost(t, nil)
	sshd := h.process(0, "sshd")
	sudo := h.process(hosttest.AliceUID, "sudo id")
	h.give(h.d.Dossier("alice", "db-admin", "db2", 600, h.d.Keys["alice"], "bob"))
	h.wantRefusal(sudoAccount("alice"), sudo, "no active grant")
	h.m.Units.OpenError = errors.New("no systemd")
	d := h.grant("alice", "db-admin", 600)
	h.grant("alice", "db-strict", 900) // its reason does not replace the one that is worth waiting for
	h.wantRefusal(h.loginWith("postgres", d), sshd, "still setting up")
	h.wantRefusal(sshdAccount("postgres"), sshd, "still setting up")
	h.wantRefusal(sudoAccount("alice"), sudo, "still setting up")

	h.m.Units.OpenError = nil
	h.m.Clock.Pass(longPause)
	h.step()
	if got, _ := h.ask(sshdAccount("postgres"), sshd); !got.Allow {
		t.Errorf("once it is open: %+v", got)
	}
	h.wantRefusal(h.loginWith("root", d), sshd, "does not allow logging in as")
	h.wantRefusal(h.loginWith("postgres", h.grant("erin", "db-strict", 600)), sshd, "has not reached a broker")
	other := h.d.Certificate(d, h.d.Keys["erin"], nil)
	h.wantRefusal(&wire.Open{Service: "sshd", User: "postgres",
		AuthInfo: "publickey " + string(ssh.MarshalAuthorizedKey(other))}, sshd, "grant g-")
	h.wantRefusal(&wire.Status{}, sshd, "")
	h.wantRefusal(&wire.Account{Service: "sshd", User: "postgres", RHost: DoctorRemoteHost}, sshd, "")
}
