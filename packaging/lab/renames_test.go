//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

// TestCreatedAccountIsRenamedWithUserAndNotGivenToNewcomer renames zoe while she is logged in, and then gives her name
// to a newcomer. The test plays the broker, so that it can deliver a grant late.
func TestCreatedAccountIsRenamedWithUserAndNotGivenToNewcomer(t *testing.T) {
	parallel(t)
	a := ssoAttack{corp: brokertest.NewProvider(t, "corp")}
	a.keys = hosttest.NewKeyServer(t, a.corp)
	hosts := newPool([]string{"db1"})
	hosts.deployment = brokertest.New(t, func(doc *policy.Document) {
		a.addRoles(doc)
		issuer := doc.Issuers["corp"]
		role := doc.Roles["alone"]
		issuer.Account = "login"
		role.OwnAccount = policy.OwnAccountCreate
		doc.Issuers["corp"] = issuer
		doc.Roles["alone"] = role
	})
	s := hosts.bareHostLab(t, anyHosts(1))
	s.Renew(t, "db1", "--new")
	s.enrol(t, "db1", map[string]string{"tier": "db"})
	s.root(t, "db1", "pim-hostd enforce").Want(t, 0)
	a.attackedHost = (&attack{hostLab: s, broker: startCompromisedBroker(t, s)}).connect(t, "db1")
	a.restartWithPipeTo(t, a.keys.Address())
	a.run(t, "echo 'account_uids: {first: 60100, last: 60199}' >>/etc/pim-ssh/host.yaml")

	loginAt := int64(brokertest.Now()) - 10
	grant := func(subject, account string) (broker.Dossier, ssh.Signer) {
		loginAt++
		key, signIn := a.zoesToken(a.corp, brokertest.Claims{"sub": subject, "login": account, "auth_time": loginAt})
		d := a.alone(key, signIn)
		return d, forger.CertificateKey(t, a.certificateOf(d, key), key)
	}
	const retryNow = "systemctl restart pim-hostd" // instead of waiting for the agent's next attempt

	first, firstKey := grant("zoe", "zoe")
	late, lateKey := grant("zoe", "zoe")
	a.show(t, first)
	client := a.openSSH(t, "zoe", firstKey)
	awaitOverSSH(t, client, `echo private >notes && id -u | grep -x '601..'`)

	renamed, renamedKey := grant("zoe", "zoe.jones")
	a.show(t, renamed)
	a.wantJournalLine(t, 0, string(renamed.Stem().Grant()), "close its sessions")
	awaitOverSSH(t, client, "sudo -n -u postgres true")
	client.Close()
	wait.Within(t, "zoe's session ends", timeout, func() bool { return strings.TrimSpace(a.run(t, "pgrep -u zoe")) == "" })
	a.run(t, retryNow)
	client = a.openSSH(t, "zoe.jones", renamedKey)
	awaitOverSSH(t, client, "test -O notes && sudo -n -u postgres true")
	client.Close()

	newcomer, newcomerKey := grant("newcomer", "zoe")
	a.show(t, newcomer)
	a.wantJournalLine(t, 0, string(newcomer.Stem().Grant()), "also has the account name")
	a.end(t, first)
	a.run(t, retryNow)
	awaitOverSSH(t, a.openSSH(t, "zoe", newcomerKey), "test -O . && ! cat notes && ! cat /home/zoe/notes")
	a.wantNoLogin(t, "zoe.jones", newcomerKey)

	a.show(t, late)
	a.wantJournalLine(t, 0, string(late.Stem().Grant()), "account refused")
	a.wantNoLogin(t, "zoe", lateKey)
	a.wantLogin(t, "zoe.jones", renamedKey)
}

// openSSH waits until a login works, and returns a connection that stays open.
func (a ssoAttack) openSSH(t *testing.T, account string, key ssh.Signer) *ssh.Client {
	t.Helper()
	a.wantLogin(t, account, key)
	conn, err := a.Dial(t.Context(), "tcp4", a.host+":22")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	transport, channels, requests, err := ssh.NewClientConn(conn, "", &ssh.ClientConfig{User: account,
		Auth: []ssh.AuthMethod{ssh.PublicKeys(key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey()})
	if err != nil {
		t.Fatal(err)
	}
	return ssh.NewClient(transport, channels, requests)
}

// awaitOverSSH waits until a command succeeds: sudo rules can appear a moment after the login works.
func awaitOverSSH(t *testing.T, client *ssh.Client, command string) {
	t.Helper()
	wait.Within(t, command, timeout, func() bool {
		session, err := client.NewSession()
		return err == nil && session.Run(command) == nil
	})
}
