//go:build lab && platforms

package lab

import (
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// fipsAlgorithms is configuration for sshd and ssh that allows only ECDSA, and RSA with SHA-2, as a FIPS policy does.
const (
	fipsSignatures = "ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,ecdsa-sha2-nistp521,rsa-sha2-256,rsa-sha2-512"
	fipsKeys       = fipsSignatures + ",ecdsa-sha2-nistp256-cert-v01@openssh.com,ecdsa-sha2-nistp384-cert-v01@openssh.com," +
		"ecdsa-sha2-nistp521-cert-v01@openssh.com,rsa-sha2-256-cert-v01@openssh.com,rsa-sha2-512-cert-v01@openssh.com"
	fipsAlgorithms = "PubkeyAcceptedAlgorithms " + fipsKeys + "\nHostKeyAlgorithms " + fipsKeys +
		"\nCASignatureAlgorithms " + fipsSignatures + "\n"
)

// A deployment with the default keys meets a host and a workstation without Ed25519, and follows fips.md.
func TestHostWithoutEd25519SupportWorksWithECDSAKeys(t *testing.T) {
	parallel(t)
	s := platformLab{fullLab: fullLab{labtest.Up(t, "--hosts", "1")}}
	doctorSays := func(words string) {
		t.Helper()
		if doctor := s.Exec(t, "db1", "pim-hostd", "doctor").Want(t, 1).Out; !strings.Contains(doctor, words) {
			t.Fatalf("doctor does not say %q:\n%s", words, doctor)
		}
	}
	onDesk := func(user, line string) string {
		t.Helper()
		return strings.TrimSpace(s.As(t, user, "sh", "-ec", line).Want(t, 0).Out)
	}
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	id := s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitLogin(t)

	s.Put(t, "db1", "/etc/ssh/sshd_config.d/40-fips.conf", 0o644, []byte(fipsAlgorithms))
	s.Put(t, "desk", "/etc/ssh/ssh_config.d/40-fips.conf", 0o644, []byte(fipsAlgorithms))
	s.root(t, "systemctl reload ssh")
	s.AwaitSSHD(t, "db1")
	doctorSays("PubkeyAcceptedAlgorithms does not include ssh-ed25519-cert")
	s.ssh(t, "alice", "postgres@db1", "true").Want(t, 255)

	// The CA, the custodians and alice get ECDSA keys in one revision.
	const printCA = "pim-brokerd init --name b1 --address b1:7443"
	ca := regexp.MustCompile(`ca: "[^"]*"`)
	changes := []string{ca.FindString(s.Exec(t, "b1", "sh", "-c", printCA).Want(t, 0).Out),
		ca.FindString(s.Exec(t, "b1", "sh", "-ec", "mv /var/lib/pim-ssh/broker/ca /root/; "+printCA+" --ca-type ecdsa").Want(t, 0).Out)}
	alices := onDesk("alice", "ssh-keygen -q -t ecdsa -N '' -f .ssh/id_ecdsa; ssh-add -q .ssh/id_ecdsa; cat .ssh/id_ecdsa.pub")
	s.Put(t, "db1", "/home/alice/.ssh/authorized_keys", 0o644, []byte(alices+"\n"))
	policy := strings.NewReplacer(append(changes, "alice: {keys: [", `alice: {keys: ["`+alices+`", `)...).
		Replace(string(s.Get(t, "desk", "/home/dave/policy.yaml")))
	for _, name := range []string{"c1", "c2", "c3"} {
		line := onDesk("dave", "pim-ssh breakglass keygen "+name+" --no-passphrase --key-type ecdsa")
		policy = regexp.MustCompile(name+`: "[^"]*"`).ReplaceAllLiteralString(policy, line)
	}
	s.Put(t, "desk", "/home/dave/policy.yaml", 0o644, []byte(policy))
	s.Exec(t, "desk", "cp", "-r", "/root/custodians", "/home/dave/old").Want(t, 0)
	s.Exec(t, "desk", "chown", "-R", "dave", "/home/dave/old").Want(t, 0)
	onDesk("dave", `pim-ssh policy sign policy.yaml --yes --out next
		for c in c1 c2; do pim-ssh policy sign next.partial --yes --custodian $c --key old/$c; done
		pim-ssh policy propose next`)
	s.Exec(t, "b1", "systemctl", "restart", "pim-brokerd").Want(t, 0)

	// The grant from before goes on, with a new key.
	s.awaitLogin(t)
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	s.pim(t, "alice", "cancel", id).Ended(t)

	// The host enrols again with an ECDSA identity. Then it follows the broker and reports, as before.
	s.pim(t, "dave", "host", "remove", "db1", "--why", "an ECDSA identity", "--yes").Want(t, 0)
	s.Put(t, "db1", "/root/token", 0o600, []byte(onDesk("dave",
		"pim-ssh -q host token db1 --label tier=db --address 10.77.0.21 --out again.token >&2; cat again.token")))
	wait.Within(t, "the host to take a new token", timeout, func() bool {
		return s.Exec(t, "db1", "pim-hostd", "enrol", "/root/token", "--key-type", "ecdsa").Code == 0
	})
	s.root(t, "systemctl restart pim-hostd; ssh-keygen -l -f $(find /var/lib/pim-ssh -name identity) | grep ECDSA")
	s.awaitOutput(t, "ready", "dave", "host", "list")
	id = s.grant(t, "alice", "db-admin@db1", "1h", "bob")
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
	onDesk("dave", "pim-ssh breakglass kit --dir kit; grep -rqF '"+fingerprint+"' kit")
	s.Kill(t, "b1")
	s.Kill(t, "db1")
	if got := onDesk("dave", "cd kit; ssh -F ssh_config -i ../c1 -i ../c2 db1 sudo -n id -un"); got != "root" {
		t.Errorf("custodians are %q", got)
	}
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
