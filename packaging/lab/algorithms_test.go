//go:build lab && platforms

package lab

import (
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// restrictAlgorithms makes sshd on db1 and ssh on the desk accept only some signature algorithms, and their certificates.
func (s platformLab) restrictAlgorithms(t *testing.T, algorithms ...string) {
	t.Helper()
	plain := strings.Join(algorithms, ",")
	all := plain + "," + strings.Join(algorithms, "-cert-v01@openssh.com,") + "-cert-v01@openssh.com"
	config := []byte("PubkeyAcceptedAlgorithms " + all + "\nHostKeyAlgorithms " + all + "\nCASignatureAlgorithms " + plain + "\n")
	s.Put(t, "db1", "/etc/ssh/sshd_config.d/40-algorithms.conf", 0o644, config)
	s.Put(t, "desk", "/etc/ssh/ssh_config.d/40-algorithms.conf", 0o644, config)
	s.root(t, "systemctl reload ssh")
	s.AwaitSSHD(t, "db1")
}

func (s platformLab) onDesk(t *testing.T, user, line string) string {
	t.Helper()
	return strings.TrimSpace(s.As(t, user, "sh", "-ec", line).Want(t, 0).Out)
}

// newBrokerKeys runs a command that moves some of b1's keys away, and returns the policy with the keys that replace them.
func (s platformLab) newBrokerKeys(t *testing.T, move, flags string) string {
	t.Helper()
	entry := regexp.MustCompile(`b1: \{.*\}`)
	printed := s.Exec(t, "b1", "sh", "-ec", "cd /var/lib/pim-ssh/broker; "+move+"; pim-brokerd init --name b1 --address b1:7443 "+flags)
	return entry.ReplaceAllLiteralString(string(s.Get(t, "desk", "/home/dave/policy.yaml")), entry.FindString(printed.Want(t, 0).Out))
}

// Some hardening guides forbid ECDSA.
func TestHintsLeadToALoginOnAHostThatForbidsECDSA(t *testing.T) {
	parallel(t)
	s := platformLab{fullLab: fullLab{labtest.Up(t, "--hosts", "1")}}
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitLogin(t)

	s.restrictAlgorithms(t, "ssh-ed25519", "rsa-sha2-512")
	if doctor := s.Exec(t, "db1", "pim-hostd", "doctor").Want(t, 1).Out; !strings.Contains(doctor, "--ca-type ed25519") {
		t.Fatalf("doctor does not suggest an Ed25519 CA:\n%s", doctor)
	}
	s.ssh(t, "alice", "postgres@db1", "true").Want(t, 255)

	// The identity and the log key change too, while alice and db1 know nothing of it.
	s.Put(t, "desk", "/home/dave/policy.yaml", 0o644,
		[]byte(s.newBrokerKeys(t, "mv ca log /root/; mv identity identity.former", "--ca-type ed25519")))
	s.onDesk(t, "dave", "pim-ssh policy sign policy.yaml --yes --out next; pim-ssh policy propose next")
	s.Exec(t, "b1", "systemctl", "restart", "pim-brokerd").Want(t, 0)
	s.awaitLogin(t)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)

	s.root(t, "systemctl restart pim-hostd")
	s.awaitOutput(t, `"refuses_p384"`, "dave", "host", "list", "--json")
	s.Put(t, "desk", "/home/dave/policy.yaml", 0o644, []byte(s.newBrokerKeys(t, "mv ca /root/", "")))
	if got := s.pim(t, "dave", "policy", "propose", "policy.yaml", "--yes"); got.Code == 0 || !strings.Contains(got.Err, "whose sshd refuses it: db1") {
		t.Errorf("a P-384 CA is not refused: exit code %d\n%s", got.Code, got.Err)
	}
}

// This also covers FIPS mode, which forbids Ed25519.
func TestGrantsAndBreakGlassWorkWithout256BitAlgorithms(t *testing.T) {
	parallel(t)
	s := platformLab{fullLab: fullLab{labtest.Up(t, "--hosts", "1")}}
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	s.root(t, "cd /etc/ssh; rm ssh_host_ecdsa_key*; ssh-keygen -q -t ecdsa -b 384 -N '' -f ssh_host_ecdsa_key")
	s.restrictAlgorithms(t, "ecdsa-sha2-nistp384")

	// The custodians and alice get P-384 keys in one revision.
	alices := s.onDesk(t, "alice", "ssh-keygen -q -t ecdsa -b 384 -N '' -f .ssh/id_ecdsa; ssh-add -q .ssh/id_ecdsa; cat .ssh/id_ecdsa.pub")
	s.Put(t, "db1", "/home/alice/.ssh/authorized_keys", 0o644, []byte(alices+"\n"))
	policy := strings.Replace(string(s.Get(t, "desk", "/home/dave/policy.yaml")), "alice: {keys: [", `alice: {keys: ["`+alices+`", `, 1)
	for _, name := range []string{"c1", "c2", "c3"} {
		line := s.onDesk(t, "dave", "pim-ssh breakglass keygen "+name+" --no-passphrase")
		policy = regexp.MustCompile(name+`: "[^"]*"`).ReplaceAllLiteralString(policy, line)
	}
	s.Put(t, "desk", "/home/dave/policy.yaml", 0o644, []byte(policy))
	s.Exec(t, "desk", "cp", "-r", "/root/custodians", "/home/dave/old").Want(t, 0)
	s.Exec(t, "desk", "chown", "-R", "dave", "/home/dave/old").Want(t, 0)
	s.onDesk(t, "dave", `pim-ssh policy sign policy.yaml --yes --out next
		for c in c1 c2; do pim-ssh policy sign next.partial --yes --custodian $c --key old/$c; done
		pim-ssh policy propose next`)

	s.root(t, "ssh-keygen -l -f $(find /var/lib/pim-ssh -name identity) | grep '^384 '")
	id := s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitLogin(t)
	s.ssh(t, "alice", "postgres@db1", "setsid -f sleep 7601 >/dev/null 2>&1").Want(t, 0)
	s.ssh(t, "alice", "alice@db1", "sudo -n systemctl restart postgresql").Want(t, 0)
	s.awaitOutput(t, "systemctl restart postgresql", "bob", "show", id)
	s.pim(t, "dave", "revoke", id).Ended(t)
	s.awaitGone(t, "sleep 7601")
	s.root(t, "pim-hostd doctor")
	s.root(t, "for user in postgres breakglass; do sshd -T -C user=$user >/tmp/settings; "+
		"test -z \"$(grep -E '^(pubkeyaccepted|casignature|hostkey)algorithms .*ed25519' /tmp/settings)\"; done")
	s.pim(t, "frank", "audit", "verify").Want(t, 0)

	// Break-glass, with broker and agent dead. The page has the fingerprint that this ssh shows.
	fingerprint := strings.Fields(s.root(t, "ssh-keygen -l -f /etc/ssh/ssh_host_ecdsa_key"))[1]
	s.onDesk(t, "dave", "pim-ssh breakglass kit --dir kit; grep -rqF '"+fingerprint+"' kit")
	s.Kill(t, "b1")
	s.Kill(t, "db1")
	if got := s.onDesk(t, "dave", "cd kit; ssh -F ssh_config -i ../c1 -i ../c2 db1 sudo -n id -un"); got != "root" {
		t.Errorf("custodians are %q", got)
	}
}

// useCompositeKeys replaces the keys of alice and bob with composite ones, which create writes to ~/.ssh.
func (s platformLab) useCompositeKeys(t *testing.T, create func(user string)) {
	for _, user := range []string{"alice", "bob"} {
		create(user)
		old := strings.Join(strings.Fields(s.onDesk(t, user, "cat .ssh/id_ed25519.pub"))[:2], " ")
		s.revise(t, old, strings.Join(strings.Fields(s.onDesk(t, user, "cat .ssh/id_mldsa44_ed25519.pub"))[:2], " "))
		s.onDesk(t, user, "ssh-add -D; rm .ssh/id_ed25519*; pim-ssh login --no-sso --setup --key .ssh/id_mldsa44_ed25519")
	}
}

// OpenSSH 9.2 can neither create nor use such keys, but only pim-ssh checks requests and approvals.
func TestUsersWithCompositeKeysRequestAndApproveOnDebian12(t *testing.T) {
	parallel(t)
	s := platformLab{fullLab: fullLab{labtest.Up(t, "--hosts", "1")}}
	s.useCompositeKeys(t, func(user string) {
		key, path := signtest.NewType(ssh.KeyAlgoMLDSA44Ed25519, user), "/home/"+user+"/.ssh/id_mldsa44_ed25519"
		s.Put(t, "desk", path, 0o600, key.PEM())
		s.Put(t, "desk", path+".pub", 0o644, []byte(signtest.Public(key)+"\n"))
		s.sh(t, "desk", "chown "+user+" "+path)
	})
	id := s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitLogin(t)
	s.pim(t, "alice", "cancel", id, "--wait", "1m").Ended(t)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
	s.root(t, "pim-hostd doctor")
}

func TestUserAndHostWithOnlyCompositeKeysWorkOnDebianTesting(t *testing.T) {
	parallel(t)
	s := platformLab{fullLab: fullLab{labtest.Up(t, "--hosts", "1", "--system", "db1=forky", "--system", "desk=forky")}}
	const keygen = "ssh-keygen -q -t mldsa44-ed25519 -N '' -f "
	s.root(t, "cd /etc/ssh; rm ssh_host_*; "+keygen+"ssh_host_mldsa44_ed25519_key; systemctl restart ssh")
	s.sh(t, "desk", "rm /etc/ssh/ssh_known_hosts")
	s.useCompositeKeys(t, func(user string) {
		s.onDesk(t, user, keygen+".ssh/id_mldsa44_ed25519; ssh-add .ssh/id_mldsa44_ed25519")
	})
	s.Put(t, "db1", "/home/alice/.ssh/authorized_keys", 0o644, s.Get(t, "desk", "/home/alice/.ssh/id_mldsa44_ed25519.pub"))

	s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitLogin(t)
	s.ssh(t, "alice", "alice@db1", "sudo -n systemctl restart postgresql").Want(t, 0)
	s.root(t, "pim-hostd doctor")

	s.pim(t, "dave", "block", "alice", "--why", "stolen").Want(t, 0)
	ownLogin := []string{"ssh", "-F", "none", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=no", "db1", "true"}
	wait.Within(t, "db1 to refuse alice's key", timeout, func() bool { return s.As(t, "alice", ownLogin...).Code == 255 })
	s.pim(t, "dave", "unblock", "alice", "--why", "found", "--yes").Want(t, 0)
	wait.Within(t, "db1 to accept it again", timeout, func() bool { return s.As(t, "alice", ownLogin...).Code == 0 })
}

// awaitLogin waits until alice can log in as postgres on db1. Before each try she runs pim-ssh roles, which fetches the
// host's keys.
func (s platformLab) awaitLogin(t *testing.T) {
	t.Helper()
	var got labtest.Result
	if !wait.Poll(timeout, func() bool {
		s.pim(t, "alice", "roles")
		got = s.ssh(t, "alice", "postgres@db1", "true")
		return got.Code == 0
	}) {
		t.Fatalf("alice cannot log in:\n%s", got.Err)
	}
}
