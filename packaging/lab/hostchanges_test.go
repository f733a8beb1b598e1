//go:build lab && (medium || slow)

package lab

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// Root changes systemd and sshd without telling the agent. The steps share one host of the pool.
func TestGrantsStayEnforcedWhenRootChangesSystemdOrSSHDByHand(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	for _, step := range []struct {
		name string
		run  func(rootGrant, *testing.T)
	}{
		{"a job in a scope of its own is reported", rootGrant.jobInScope},
		{"sessions survive isolate and signals", rootGrant.sessionsSurvive},
		{"stopped units are started again", rootGrant.unitsComeBack},
		{"jobs get SIGTERM at shutdown", rootGrant.shutDown},
		{"a copy of our CA opens no account", rootGrant.copyOfCA},
	} {
		t.Run(step.name, func(t *testing.T) { step.run(s.grantRoot(t), t) })
	}
}

// rootGrant is an open grant that lets alice log in as root.
type rootGrant struct {
	*hostLab
	host    string
	dossier broker.Dossier
	options []string // the ssh options that use the grant's certificate
}

func (s *hostLab) grantRoot(t *testing.T) rootGrant {
	host := s.hosts[0]
	key := newKey(t)
	d := s.deployment.Dossier("alice", "root", hostName(host), 900, key, "bob", "carol")
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	return rootGrant{s, host, d, s.putKey(t, host, "k", key, s.deployment.Certificate(d, key, nil))}
}

func (g rootGrant) ssh(t *testing.T, options []string, account, line string) labtest.Result {
	t.Helper()
	return g.ExecAs(t, g.host, "alice", slices.Concat([]string{"ssh"}, options, []string{account + "@localhost", line})...)
}

// startJob starts a detached command under the grant, and waits until it runs `sleep marker`.
func (g rootGrant) startJob(t *testing.T, command, marker string) {
	t.Helper()
	g.ssh(t, g.options, "root", "setsid -f "+command+" >/dev/null 2>&1 </dev/null").Want(t, 0)
	g.awaitProcess(t, g.host, "sleep "+marker+"$")
}

func (g rootGrant) await(t *testing.T, line string) {
	t.Helper()
	wait.Within(t, line, timeout, func() bool { return g.root(t, g.host, line).Code == 0 })
}

// jobInScope checks that a job which moves to its own systemd scope, as snaps do, is reported as left behind. The job
// forks there, so the agent has never seen it in the grant's unit.
func (g rootGrant) jobInScope(t *testing.T) {
	g.startJob(t, "systemd-run --scope --unit=snap.job.job-1 setsid -f sleep 7971", "7971")
	g.revoke(t, g.host, g.dossier)
	g.await(t, "journalctl -u pim-hostd | grep 'LEFT BEHIND.*sleep 7971, uid 0, in /system.slice/snap.job.job-1.scope'")
}

func (g rootGrant) sessionsSurvive(t *testing.T) {
	stem := g.dossier.Stem()
	g.startJob(t, "sleep 7972", "7972")
	units := stem.Unit() + " " + stem.Principal() + "-end.timer " + stem.Principal() + "-last.timer"
	before := g.show(t, g.host, units, "ActiveState", "InvocationID")
	for _, line := range []string{
		"for s in TERM HUP INT; do kill -s $s $(systemctl show -P MainPID " + stem.Unit() + "); done",
		"systemctl daemon-reload && systemctl isolate multi-user.target",
	} {
		g.ssh(t, g.options, "root", "setsid -f sh -c '"+line+"; touch /run/done' >/dev/null 2>&1") // isolate may stop ssh
		g.await(t, "rm /run/done")
		g.ssh(t, g.options, "root", "pgrep -fx 'sleep 7972'").Want(t, 0)
		if after := g.show(t, g.host, units, "ActiveState", "InvocationID"); after != before {
			t.Errorf("%s changed the units from\n%sto\n%s", line, before, after)
		}
	}
}

func (g rootGrant) unitsComeBack(t *testing.T) {
	grant := g.grantOf(t, g.dossier)
	unit := grant.Stem.Unit()
	prefix := grant.Stem.Principal()
	wantRepair := func(line, check string) {
		t.Helper()
		g.root(t, g.host, line).Want(t, 0)
		g.awaitGrant(t, g.host, grant.Stem)
		g.awaitTimers(t, g.host, grant.Stem, grant.Until)
		g.ssh(t, g.options, "root", check).Want(t, 0)
	}
	g.startJob(t, "sleep 7973", "7973")
	wantRepair("systemctl stop "+prefix+"-end.timer", "pgrep -fx 'sleep 7973'")
	wantRepair("systemctl stop "+prefix+"-last.timer", "pgrep -fx 'sleep 7973'")
	isInside := "grep " + unit + " /proc/self/cgroup"
	wantRepair("systemctl stop "+unit, isInside)
	wantRepair("systemctl restart "+unit, isInside)
	wantRepair("systemctl stop '"+prefix+"*'", isInside)
	wantRepair("p=$(systemctl show -P MainPID "+unit+"); kill -9 $p; tail -s 0.1 --pid $p -f /dev/null", isInside)
}

func (g rootGrant) shutDown(t *testing.T) {
	g.startJob(t, `sh -c 'trap "echo >/root/terminated" TERM; sleep 7974 & wait'`, "7974")
	g.startJob(t, `sh -c 'trap "" TERM; sleep 7975; true'`, "7975") // it must not hold up the shutdown
	g.root(t, g.host, "systemctl daemon-reload").Want(t, 0)
	g.PowerOff(t, g.host)
	g.Start(t, g.host)
	g.agentRuns(t, g.host)
	g.root(t, g.host, "test -e /root/terminated").Want(t, 0)
}

// copyOfCA checks that certificates from our current and former CA cannot open accounts that no role covers, even if
// sshd is told to trust those CAs. The company's own CA must keep working. sshd trusts all three for bob through
// TrustedUserCAKeys, and for mallory through authorized_keys.
func (g rootGrant) copyOfCA(t *testing.T) {
	former := g.deployment.CA
	current := newKey(t)
	company := newKey(t)
	key := newKey(t)
	line := func(s ssh.Signer) string { return string(ssh.MarshalAuthorizedKey(s.PublicKey())) }
	currentKey := strings.TrimSpace(line(current))
	g.revise(t, g.host, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.CA = statement.Key(currentKey)
		doc.Brokers["b1"] = b1
	})
	g.await(t, "grep -F '"+currentKey+"' /etc/ssh/pim-ssh-ca.pub")
	g.Put(t, g.host, "/etc/ssh/cas.pub", 0o644, []byte(line(former)+line(current)+line(company)))
	g.root(t, g.host, `set -e; mkdir -p ~mallory/.ssh
		sed 's/^/cert-authority /' /etc/ssh/cas.pub >~mallory/.ssh/authorized_keys
		printf 'Match User bob\nTrustedUserCAKeys /etc/ssh/cas.pub\n' >>/etc/ssh/sshd_config
		systemctl restart ssh`).Want(t, 0)

	options := map[string][]string{}
	for name, ca := range map[string]ssh.Signer{"former": former, "current": current, "company": company} {
		g.deployment.CA = ca
		cert := g.deployment.Certificate(g.dossier, key, func(c *ssh.Certificate) {
			c.ValidPrincipals = []string{"bob", "mallory"}
		})
		options[name] = g.putKey(t, g.host, name, key, cert)
	}
	check := func(when string) {
		for name := range options {
			for _, account := range []string{"bob", "mallory"} {
				got := g.ssh(t, options[name], account, "true")
				if (got.Code == 0) != (name == "company") {
					t.Errorf("%s: the %s CA for %s: exit %d: %s", when, name, account, got.Code, got.Err)
				}
			}
		}
	}
	check("with the agent")
	g.root(t, g.host, "systemctl mask pim-hostd.service pim-hostd.socket").Want(t, 0)
	g.Reboot(t, g.host)
	g.await(t, "systemctl is-active ssh && ! test -e /run/nologin && ! pgrep -x pim-hostd")
	check("after a reboot without the agent")
}
