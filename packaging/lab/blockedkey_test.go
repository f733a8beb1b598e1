//go:build lab && soak

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// stolenKey is a lab where a thief has bob's key. db1 is Debian 12, web1 Debian 13.
type stolenKey struct {
	fullLab
}

// stolenKeyLogins lists the ways in which the stolen key can open an account. The values are arguments for thiefsSSH.
var stolenKeyLogins = map[string]string{
	"bob's authorized_keys":         "-i stolen bob",
	"erin's authorized_keys":        "-i stolen erin",
	"AuthorizedKeysCommand":         "-i stolen gwen",
	"a certificate of another CA":   "-i certified carol",
	"a certificate that it signed":  "-i signed frank",
	"the second of two public keys": "-i first -i stolen mallory",
}

func TestBlockedKeyCannotLogInToAnyAccount(t *testing.T) {
	labtest.InstallTrees(t)
	parallel(t)
	s := &stolenKey{fullLab: fullLab{labtest.Up(t, "--trixie", "web1")}}
	for _, chapter := range []struct {
		sentence string
		run      func(*testing.T)
	}{
		{"the key opens accounts in six ways", s.setUp},
		{"the block shuts them, also on a host that was cut off", s.block},
		{"logins from before get no sudo under the owner's next grant", s.nextGrant},
		{"a damaged list locks nobody out, is repaired and shown", s.damage},
		{"the agent is dead after a reboot", s.reboot},
		{"a host that observes logs it", s.observe},
		{"a steward lifts the block", s.lift},
	} {
		if !t.Run(chapter.sentence, chapter.run) {
			return
		}
	}
}

func (s *stolenKey) root(t *testing.T, machine, line string) string {
	t.Helper()
	return s.Exec(t, machine, "sh", "-ec", line).Want(t, 0).Out
}

func (s *stolenKey) opens(t *testing.T, way, host string) bool {
	t.Helper()
	return s.As(t, "mallory", "sh", "-c", thiefsSSH(way, host)+" echo in").Out == "in\n"
}

// wantThief checks that the stolen key works in all of stolenKeyLogins or in none, as open says. It first waits for that
// state on bob's account. alice's own key must work either way.
func (s *stolenKey) wantThief(t *testing.T, host string, open bool) {
	t.Helper()
	s.AwaitSSHD(t, host)
	wait.Poll(timeout, func() bool { return s.opens(t, "-i stolen bob", host) == open })
	for sentence, way := range stolenKeyLogins {
		if s.opens(t, way, host) != open {
			t.Errorf("%s, by %s: want open = %v", host, sentence, open)
		}
	}
	s.ssh(t, "alice", host, "true").Want(t, 0)
	if s.opens(t, "-i revoked alice", host) {
		t.Errorf("%s: its own RevokedKeys does not count", host)
	}
}

func (s *stolenKey) setUp(t *testing.T) {
	s.root(t, "desk", `cd /home/mallory
		for name in ca signed revoked first; do ssh-keygen -q -t ed25519 -N '' -f $name; done
		for name in stolen certified; do cp ../bob/.ssh/id_ed25519 $name; cp ../bob/.ssh/id_ed25519.pub $name.pub; done
		ssh-keygen -q -s ca -I x -n carol certified.pub; ssh-keygen -q -s stolen -I x -n frank signed.pub
		chown mallory *`)
	public := func(name string) string { return string(s.Get(t, "desk", "/home/mallory/"+name+".pub")) }
	for _, host := range bothHosts {
		for _, name := range []string{"stolen", "ca", "revoked", "first"} {
			s.Put(t, host, "/etc/ssh/"+name, 0o644, []byte(public(name)))
		}
		s.Put(t, host, "/etc/ssh/sshd_config.d/50-site.conf", 0o644, []byte(`RevokedKeys /etc/ssh/revoked
Match User gwen
	AuthorizedKeysCommand /usr/bin/cat /etc/ssh/stolen
	AuthorizedKeysCommandUser nobody
Match User carol
	TrustedUserCAKeys /etc/ssh/ca
Match User mallory
	AuthenticationMethods publickey,publickey
Match all
`))
		s.root(t, host, `cd /etc/ssh
			cat stolen >>/home/erin/.ssh/authorized_keys; cat revoked >>/home/alice/.ssh/authorized_keys
			cat first stolen >/home/mallory/.ssh/authorized_keys
			echo "cert-authority $(cat stolen)" >>/home/frank/.ssh/authorized_keys; systemctl reload ssh`)
		s.wantThief(t, host, true)
	}
	s.root(t, "db1", "usermod -aG disk erin; systemctl restart pim-hostd")
	wait.Within(t, "the removal of bob's key to name erin's account", timeout, func() bool {
		got := s.As(t, "dave", "sh", "-c", `sed "s|$0|$1|" policy.yaml >try.yaml; pim-ssh policy diff try.yaml`,
			s.keyText(t, "db1", "/etc/ssh/stolen"), s.keyText(t, "desk", "/etc/ssh/ssh_host_ed25519_key.pub"))
		return strings.Contains(got.Err, "can log in as erin on db1, through /home/erin/.ssh/authorized_keys")
	})
}

// keyText returns the base64 part of a public key file.
func (s *stolenKey) keyText(t *testing.T, machine, path string) string {
	return strings.Fields(string(s.Get(t, machine, path)))[1]
}

// thiefsLoop is a shell loop that tries sudo every second. It adds a line to /tmp/tries-$1 for each try, and creates
// /tmp/rooted if one succeeds.
const thiefsLoop = `while :; do sudo -n touch /tmp/rooted; echo >>/tmp/tries-$1; sleep 1; done`

func (s *stolenKey) block(t *testing.T) {
	for _, host := range bothHosts {
		s.Put(t, host, "/usr/local/bin/loop", 0o755, []byte("#!/bin/sh\n"+thiefsLoop+"\n"))
		s.As(t, "mallory", "sh", "-c", thiefsSSH("-i stolen bob", host)+
			` 'setsid -f loop detached >/dev/null 2>&1 </dev/null; systemd-run --user loop service'`).Want(t, 0)
	}
	s.Cut(t, "web1")
	s.pim(t, "dave", "block", "bob", "--why", "INC-51").Want(t, 0)
	s.wantThief(t, "db1", false)
	s.root(t, "desk", `cd /home/bob/.ssh; rm id_ed25519*; ssh-keygen -q -t ed25519 -N '' -f id_ed25519; chown bob *
		cp id_ed25519.pub /tmp/new.pub`)
	s.revise(t, s.keyText(t, "db1", "/etc/ssh/stolen"), s.keyText(t, "desk", "/tmp/new.pub"))
	s.Heal(t, "web1")
	s.wantThief(t, "web1", false)
	for _, host := range bothHosts {
		if said := s.root(t, host, "journalctl -q -o cat"); !strings.Contains(said, "refused: the login as erin") {
			t.Errorf("%s has not logged the refusal", host)
		}
	}
}

func (s *stolenKey) nextGrant(t *testing.T) {
	s.As(t, "bob", "sh", "-c", "ssh-add -qD; ssh-add -q").Want(t, 0)
	s.root(t, "desk", "cp /home/dave/next /tmp/next; chmod 644 /tmp/next")
	s.pim(t, "bob", "login", "--no-sso", "/tmp/next", "--key", "/home/bob/.ssh/id_ed25519").Want(t, 0)
	id := s.grant(t, "bob", "root@db1,web1", "20m", "carol", "gwen")
	for _, host := range bothHosts {
		s.Put(t, host, "/home/bob/.ssh/authorized_keys2", 0o644, s.Get(t, "desk", "/tmp/new.pub"))
		s.awaitSuccess(t, host, "root", "ls /run/pim-ssh/sudoers.d/g-*")
		s.root(t, host, "rm /tmp/tries-*")
		s.awaitSuccess(t, host, "root",
			"[ $(wc -l </tmp/tries-detached) -gt 2 ] && [ $(wc -l </tmp/tries-service) -gt 2 ]")
		got := s.ssh(t, "bob", host, "sudo -n id -un").Want(t, 1)
		_, command, _ := strings.Cut(got.Err, "try: ")
		command, _, _ = strings.Cut(command, ",")
		if !strings.HasPrefix(command, "loginctl") {
			t.Fatalf("%s says: %s", host, got.Err)
		}
		s.ssh(t, "bob", host, command)
		wait.Within(t, "bob's sudo on "+host, timeout,
			func() bool { return s.ssh(t, "bob", host, "sudo -n id -un").Out == "root\n" })
		s.root(t, host, "test ! -e /tmp/rooted")
	}
	s.pim(t, "bob", "cancel", id).Ended(t)
}

func (s *stolenKey) damage(t *testing.T) {
	s.Kill(t, "db1")
	s.wantThief(t, "db1", false)
	s.root(t, "db1", "head -c 300 /dev/urandom >/var/lib/pim-ssh/blocked-keys; rm /run/pim-ssh/blocked-keys")
	s.ssh(t, "alice", "db1", "true").Want(t, 0)
	s.Start(t, "db1")
	s.wantThief(t, "db1", false)
	wait.Within(t, "the repair among db1's findings", timeout, func() bool {
		return strings.Contains(s.pim(t, "dave", "host", "show", "db1").Out, "blocked_keys_repaired")
	})
}

func (s *stolenKey) reboot(t *testing.T) {
	for _, host := range bothHosts {
		s.root(t, host, "mv /usr/sbin/pim-hostd /usr/sbin/pim-hostd.away")
		s.KillMachine(t, host)
		_ = s.Command("start", host).Run() // this may fail, because the agent cannot start
		s.root(t, host, "test ! -e /run/pim-ssh/blocked-keys")
		s.wantThief(t, host, false)
		s.root(t, host, "mv /usr/sbin/pim-hostd.away /usr/sbin/pim-hostd; systemctl restart pim-hostd")
	}
}

func (s *stolenKey) observe(t *testing.T) {
	s.root(t, "db1", "pim-hostd observe")
	s.wantThief(t, "db1", true)
	wait.Within(t, "block to name db1", timeout, func() bool {
		got := s.pim(t, "dave", "block", string(s.Get(t, "db1", "/etc/ssh/stolen")), "--why", "again").Want(t, 0)
		return strings.Contains(got.Err, "db1 is in observe mode") && strings.Contains(got.Err, "can log in as erin on db1")
	})
	s.awaitSuccess(t, "db1", "root", "journalctl -q -o cat | grep -q 'is in observe mode: the login as bob'")
}

func (s *stolenKey) lift(t *testing.T) {
	s.pim(t, "dave", "unblock", string(s.Get(t, "db1", "/etc/ssh/stolen")), "--why", "found").Want(t, 0)
	s.wantThief(t, "web1", true)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}
