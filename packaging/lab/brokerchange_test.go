//go:build lab && soak

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// changingBrokers is a lab in which the role web-deploy requires a TOTP code, and alice has enrolled for TOTP.
type changingBrokers struct {
	lostCluster
	secret   string
	recovery []string // alice's unused recovery codes
}

func newChangingBrokers(t *testing.T, flags ...string) *changingBrokers {
	c := &changingBrokers{lostCluster: lostCluster{fullLab: upWithShortGrace(t, flags...), test: t}}
	c.revise(t, "    longest: 8h", "    longest: 8h\n    second_factor: {ask: totp, approve: none}")
	c.secret, _, c.recovery = roleDemands{fullLab: c.fullLab}.enrolCodes(t, "alice")
	return c
}

// requestWithCode has alice request web-deploy with a TOTP code or a recovery code.
func (c *changingBrokers) requestWithCode(t *testing.T, code string) labtest.Result {
	t.Helper()
	return c.pim(t, "alice", "request", "web-deploy@web1", "--for", "1m", "--why", t.Name(), "--no-wait",
		"--totp", code)
}

// wantCodesAccepted waits until `account totp status` says that alice is enrolled, and checks that a recovery code works exactly
// once.
func (c *changingBrokers) wantCodesAccepted(t *testing.T) {
	t.Helper()
	wait.Within(t, "every broker to check alice's codes", time.Minute, func() bool {
		return c.pim(t, "alice", "account", "totp", "status").Out == "enrolled\n"
	})
	c.requestWithCode(t, c.recovery[0]).Want(t, 0)
	if again := c.requestWithCode(t, c.recovery[0]).Want(t, 3); !strings.Contains(again.Err, "used") {
		t.Errorf("the same recovery code again: %s", again.Err)
	}
	c.recovery = c.recovery[1:]
}

// signNewKeys creates the keys that a broker lacks, updates its entry in dave's policy.yaml, and has dave sign the
// policy into the file "chain".
func (c *changingBrokers) signNewKeys(t *testing.T, broker string) {
	t.Helper()
	printed := c.Exec(t, broker, "pim-brokerd", "init", "--name", broker, "--address", broker+":7443").Want(t, 0).Out
	line := regexp.MustCompile(`(?m)^  ` + broker + `: \{address.*$`)
	text := line.ReplaceAllLiteral(c.Get(t, "desk", "/home/dave/policy.yaml"), []byte(line.FindString(printed)))
	c.Put(t, "desk", "/home/dave/policy.yaml", 0o644, text)
	c.pim(t, "dave", "policy", "sign", "policy.yaml", "--yes", "--out", "chain").Want(t, 0)
}

// replace replaces a broker by one with new keys and an empty disk.
func (c *changingBrokers) replace(t *testing.T, broker string) {
	t.Helper()
	c.Exec(t, broker, "sh", "-ec", "systemctl disable --now pim-brokerd; rm -r "+brokerDir).Want(t, 0)
	c.pim(t, "dave", "cluster", "remove", broker, "--yes").Want(t, 0)
	c.signNewKeys(t, broker)
	c.pim(t, "dave", "policy", "propose", "chain").Want(t, 0)
	c.Put(t, broker, "/root/chain", 0o644, c.Get(t, "desk", "/home/dave/chain"))
	_, add, _ := strings.Cut(c.Exec(t, broker, "pim-brokerd", "join", "/root/chain").Want(t, 0).Out, "as an operator: ")
	c.Exec(t, broker, "systemctl", "enable", "--now", "pim-brokerd").Want(t, 0)
	c.As(t, "dave", strings.Fields(add)...).Want(t, 0)
	votes := regexp.MustCompile(`(?m)^` + broker + ` +voter(, leads)? +yes `)
	wait.Within(t, broker+" to vote", time.Minute, func() bool {
		return votes.MatchString(c.pim(t, "dave", "cluster", "status").Out)
	})
}

// makeLead restarts the leader until the given broker is elected.
func (c *changingBrokers) makeLead(t *testing.T, broker string) {
	t.Helper()
	wait.Within(t, broker+" to lead", 3*time.Minute, func() bool {
		leader := c.awaitBrokers(t)
		if leader != broker {
			c.Exec(t, leader, "systemctl", "restart", "pim-brokerd").Want(t, 0)
		}
		return leader == broker
	})
}

// b3 is replaced and leads; then the other two are replaced, so that no key of the first day is left. web1 and frank
// hear of none of it until the end.
func TestOfflineHostAndUserReconnectAfterAllBrokersAreReplaced(t *testing.T) {
	parallel(t)
	c := newChangingBrokers(t, "--brokers", "3", "--off", "web1")
	c.replace(t, "b3")
	c.makeLead(t, "b3")
	c.requestWithCode(t, totpCode(t, c.secret, 1)).Want(t, 0)
	c.wantCodesAccepted(t)
	c.wantRecovered(t, time.Now())

	c.replace(t, "b1")
	c.replace(t, "b2")
	c.wantCodesAccepted(t)
	c.Start(t, "web1")
	c.awaitPolicy(t, "web1", "revision=5")
	c.wantRecovered(t, time.Now())
}

// newKey replaces one key of b1, the only broker. It renames the key's file to aside, publishes a policy with a new key,
// and restarts the broker.
func (c *changingBrokers) newKey(t *testing.T, file, aside string) {
	t.Helper()
	c.Exec(t, "b1", "mv", brokerDir+file, brokerDir+aside).Want(t, 0)
	c.signNewKeys(t, "b1")
	c.pim(t, "dave", "policy", "propose", "chain").Want(t, 0)
	c.Exec(t, "b1", "systemctl", "restart", "pim-brokerd").Want(t, 0)
}

// everybodyJoins has the users join again with dave's newest signed policy file. That is needed when no broker has kept
// its identity key.
func (c *changingBrokers) everybodyJoins(t *testing.T) {
	t.Helper()
	c.Put(t, "desk", "/srv/chain", 0o644, c.Get(t, "desk", "/home/dave/chain"))
	for _, user := range []string{"alice", "erin", "bob", "dave", "frank"} {
		c.pim(t, user, "login", "--no-sso", "/srv/chain").Want(t, 0)
	}
}

func TestGrantsKeepWorkingAfterBrokerKeyRotation(t *testing.T) {
	parallel(t)
	c := newChangingBrokers(t, "--off", "web1")
	grant := c.grant(t, "alice", "db-admin@db1", "30m", "bob")
	c.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	c.ssh(t, "alice", "postgres@db1", "true").Want(t, 0)
	c.newKey(t, "ca", "ca.old")
	c.awaitPolicy(t, "db1", "revision=3")
	c.pim(t, "alice", "access", "cert", grant).Want(t, 0)
	wait.Within(t, "her grant to open ssh with the new key", time.Minute, func() bool {
		return c.ssh(t, "alice", "postgres@db1", "true").Code == 0
	})
	c.wantRecovered(t, time.Now())

	c.newKey(t, "identity", "identity.former")
	c.everybodyJoins(t)
	c.wantCodesAccepted(t)
	c.Exec(t, "b1", "sh", "-ec", "rm "+brokerDir+"identity.former; systemctl restart pim-brokerd").Want(t, 0)
	c.wantCodesAccepted(t)
	c.wantRecovered(t, time.Now())
}

// restoreOnly restores the only broker from dave's backup.
func (c *changingBrokers) restoreOnly(t *testing.T, file string) {
	t.Helper()
	c.sign(t, 0, "/home/dave/backup", file)
	c.Put(t, "b1", "/root/epoch", 0o600, c.Get(t, "desk", file))
	c.Exec(t, "b1", "sh", "-ec", "pim-brokerd restore /root/epoch; systemctl start pim-brokerd").Want(t, 0)
}

// awaitDoctor waits until doctor on a host reports the finding id, and checks that it does not blame the network.
func (c *changingBrokers) awaitDoctor(t *testing.T, host, id string) {
	t.Helper()
	var doctor string
	wait.Within(t, "doctor on "+host+" to name "+id, time.Minute, func() bool {
		doctor = c.Exec(t, host, "pim-hostd", "doctor").Out
		return strings.Contains(doctor, id)
	})
	t.Log(doctor)
	if strings.Contains(doctor, "check the network") {
		t.Error("doctor blames the network")
	}
}

func (c *changingBrokers) awaitOutput(t *testing.T, words string, command ...string) {
	t.Helper()
	wait.Within(t, strings.Join(command, " ")+" to say "+words, time.Minute, func() bool {
		got := c.pim(t, "dave", command...)
		return strings.Contains(got.Out+got.Err, words)
	})
}

// wantContradictionReported gives db1 a checkpoint that contradicts the audit log, and backdates its last contact with a
// broker by an hour. It checks that `host list` and doctor both report record_not_believed.
func (c *changingBrokers) wantContradictionReported(t *testing.T, checkpoint []byte) {
	t.Helper()
	const file = "/var/lib/pim-ssh/host/checkpoint"
	c.Exec(t, "db1", "systemctl", "stop", "pim-hostd.socket", "pim-hostd").Want(t, 0)
	c.Put(t, "db1", file, 0o600, checkpoint)
	c.Put(t, "db1", "/var/lib/pim-ssh/host/heard", 0o600, []byte(time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)))
	c.Exec(t, "db1", "systemctl", "start", "pim-hostd.socket", "pim-hostd").Want(t, 0)
	c.awaitOutput(t, "record_not_believed", "host", "list")
	c.awaitDoctor(t, "db1", "record_not_believed")
	c.Exec(t, "db1", "sh", "-ec", "rm "+file+"; systemctl restart pim-hostd").Want(t, 0)
}

// The same backup is restored twice, the second time onto a machine with new keys. web1 was enrolled after the backup,
// and its token is over by then.
func TestBackupCanBeRestoredOntoBrokerWithNewKeys(t *testing.T) {
	parallel(t)
	c := newChangingBrokers(t)
	c.makeBackupKey(t)
	c.pim(t, "dave", "host", "remove", "web1", "--why", "it is enrolled after the backup", "--yes").Want(t, 0)
	c.pim(t, "dave", "cluster", "backup", "/home/dave/backup", "--to", c.public).Want(t, 0)
	tokenOver := time.Now().Add(time.Minute)
	c.enrolWeb1(t, "45s")
	c.enterAtConsole(t, "e-1@db1")
	c.pim(t, "dave", "block", "mallory", "--why", "her laptop was stolen").Want(t, 0)
	c.awaitJournal(t, "db1", "pim-hostd", "key blocked")
	lost := c.Get(t, "b1", brokerDir+"record/checkpoint")
	c.Exec(t, "b1", "sh", "-ec", "systemctl stop pim-brokerd; pim-brokerd quarantine").Want(t, 0)
	c.restoreOnly(t, "/home/dave/epoch1")
	c.review(t, "e-1@db1")
	c.awaitOutput(t, "block_forgotten", "alerts")
	c.pim(t, "dave", "block", "mallory", "--why", "again").Want(t, 0)
	c.wantRecovered(t, time.Now())
	c.wantContradictionReported(t, lost)

	c.Exec(t, "b1", "sh", "-ec", "systemctl stop pim-brokerd; mv "+brokerDir+" /root/lost").Want(t, 0)
	c.signNewKeys(t, "b1")
	c.everybodyJoins(t)
	wait.Within(t, "web1's token to be over", 2*time.Minute, func() bool { return time.Now().After(tokenOver) })
	c.restoreOnly(t, "/home/dave/epoch2")
	restored := time.Now()
	c.review(t, "e-1@db1")

	c.awaitDoctor(t, "web1", "host_unknown")
	c.enrolWeb1(t, "1h")

	status := c.pim(t, "alice", "account", "totp", "status").Want(t, 0)
	t.Log(status.Out, status.Err)
	if !strings.Contains(status.Out, "b1 cannot verify your codes") ||
		!strings.Contains(status.Err, "pim-ssh account totp reset alice") {
		t.Error("totp status does not say that her codes are lost, and what to do")
	}
	c.Exec(t, "b1", "sh", "-ec",
		"install -m 600 /root/lost/identity "+brokerDir+"identity.former; systemctl restart pim-brokerd").Want(t, 0)
	c.wantCodesAccepted(t)
	c.wantRecovered(t, restored)
}
