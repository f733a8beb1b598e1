//go:build lab && slow

package lab

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// keyMigration is a deployment of 0.7.0 that follows operate/keys.md. erin and web1 are away from the upgrade until
// every other key is new.
type keyMigration struct {
	lostCluster
	deployment string   // its ID
	recorded   string   // a grant with a recording from 0.7.0
	open       string   // alice's grant on db1, which lasts through all steps
	recovery   []string // alice's unused recovery codes for TOTP
}

func TestDeploymentOfLastReleaseReplacesEveryKeyWithoutAnOutage(t *testing.T) {
	parallel(t)
	file := filepath.Join(t.TempDir(), "policy.yaml")
	policy := strings.Replace(string(read(t, "policy.yaml")), "    longest: 8h", "    longest: 8h\n    second_factor: {ask: totp, approve: none}", 1)
	if err := os.WriteFile(file, []byte(policy+"archive: {at: /srv/archive, keep: 1s}\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	m := &keyMigration{lostCluster: lostCluster{fullLab: upRelease(t, newestRelease.commit, "--policy", file), test: t}}
	runStep(t, "0.7.0 stores data", m.storeData)
	runStep(t, "upgrade", m.upgrade)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"backups and recordings", m.replaceRecipients},
		{"brokers", m.replaceBrokerKeys},
		{"custodians", m.replaceCustodians},
		{"users", func(t *testing.T) { m.replaceUserKeys(t, "dave", "alice", "bob", "carol", "frank") }},
		{"hosts", m.replaceBusyHost},
		{"erin and web1 come back", m.comeBack},
	} {
		runStep(t, step.name, func(t *testing.T) {
			step.run(t)
			m.awaitLogin(t, "alice", "postgres@db1")
		})
	}
	runStep(t, "retired and blocked keys are refused", m.wantOldKeysRefused)
	runStep(t, "old data opens", m.wantOldData)
}

func (m *keyMigration) desk(t *testing.T, user, script string) string {
	t.Helper()
	return strings.TrimSpace(m.As(t, user, "sh", "-ec", script).Want(t, 0).Out)
}

// await repeats a user's script until it succeeds.
func (m *keyMigration) await(t *testing.T, user, script string) {
	t.Helper()
	var got labtest.Result
	if !wait.Poll(2*timeout, func() bool { got = m.As(t, user, "sh", "-ec", script); return got.Code == 0 }) {
		got.Want(t, 0)
	}
}

func (m *keyMigration) awaitLogin(t *testing.T, user, destination string) {
	t.Helper()
	m.await(t, user, "ssh -o BatchMode=yes "+destination+" true")
}

// record returns an ended grant with one recorded session on db1.
func (m *keyMigration) record(t *testing.T, words string) string {
	t.Helper()
	id := m.grant(t, "alice", "recorded@db1", "10m", "bob")
	m.await(t, "alice", "ssh -tt -o BatchMode=yes root@db1 echo "+words)
	m.pim(t, "alice", "cancel", id, "--wait", "1m").Ended(t)
	return id
}

func (m *keyMigration) storeData(t *testing.T) {
	m.sh(t, "desk", "install -d -o dave -g frank -m 2750 /srv/archive")
	for _, user := range []string{"alice", "erin"} {
		m.pim(t, user, "login", "--setup", "--no-sso").Want(t, 0)
	}
	m.deployment = regexp.MustCompile(`[0-9a-f]{64}`).FindString(m.desk(t, "dave", "pim-ssh account whoami"))
	_, _, m.recovery = roleDemands{fullLab: m.fullLab}.enrolCodes(t, "alice")
	m.recorded = m.record(t, "before")
	m.await(t, "frank", "pim-ssh audit play "+m.recorded+" --identity recordings.key --text --require-complete | grep -q before")
	m.desk(t, "frank", "pim-ssh audit evidence "+m.recorded+" --out evidence --require-complete")
	m.pim(t, "dave", "block", "mallory", "--why", "stolen").Want(t, 0)
	m.archiveOneBundle(t)
	m.desk(t, "dave", "pim-ssh cluster backup old-backup --new-key "+ageKey)
}

func (m *keyMigration) upgrade(t *testing.T) {
	m.upgradePackages(t, "b1", newestRelease.version, "pim-ssh-broker")
	m.upgradePackages(t, "desk", newestRelease.version, "pim-ssh")
	for _, host := range bothHosts {
		m.upgradePackages(t, host, newestRelease.version, "pim-ssh-host", "pim-ssh")
	}
	m.await(t, "dave", "pim-ssh cluster rules 11 --yes")
	m.desk(t, "erin", "pim-ssh roles")
	m.await(t, "dave", "pim-ssh policy renew --upgrade --yes")
	m.PowerOff(t, "web1")
	m.open = m.grant(t, "alice", "db-admin@db1", "1h", "bob")

	list := regexp.MustCompile(`(?s)stewards' keys: dave.*custodians' keys: c1, c2, c3.*recordings' keys.*brokers' identities: b1.*` +
		`users' keys: alice.*brokers' log keys: b1.*hosts' identities: db1, web1.*--new-key.*brokers' CAs: b1`)
	if got := m.pim(t, "dave", "doctor", "--verbose"); !list.MatchString(got.Out) {
		t.Errorf("doctor does not list the old keys:\n%s%s", got.Out, got.Err)
	}
}

// editPolicy replaces what a pattern matches in dave's policy.yaml.
func (m *keyMigration) editPolicy(t *testing.T, pattern, text string) {
	t.Helper()
	const path = "/home/dave/policy.yaml"
	m.Put(t, "desk", path, 0o644, regexp.MustCompile(pattern).ReplaceAllLiteral(m.Get(t, "desk", path), []byte(text)))
	m.sh(t, "desk", "chown dave "+path)
}

func (m *keyMigration) replaceRecipients(t *testing.T) {
	m.editPolicy(t, `age1[0-9a-z]+`, m.desk(t, "frank", "pim-ssh audit keygen --quiet new.key"))
	m.desk(t, "dave", "pim-ssh policy propose policy.yaml --yes; pim-ssh cluster backup new-backup --new-key new.key")
	m.await(t, "frank", "pim-ssh audit play "+m.record(t, "after")+" --identity new.key --text | grep -q after")
}

func (m *keyMigration) replaceBrokerKeys(t *testing.T) {
	const entry = `b1: \{.*\}`
	printed := m.sh(t, "b1", `cd /var/lib/pim-ssh/broker; mv ca ca.old; mv log log.old; mv identity identity.former
		pim-brokerd init --name b1 --address b1:7443`)
	m.editPolicy(t, entry, regexp.MustCompile(entry).FindString(printed))
	m.desk(t, "dave", "pim-ssh policy sign policy.yaml --yes --out next; pim-ssh policy propose next")
	m.sh(t, "b1", "systemctl restart pim-brokerd")
	m.await(t, "alice", `test "$(pim-ssh account totp status)" = enrolled`)
	if journal := m.Journal(t, "b1", "pim-brokerd"); strings.Contains(journal, "damaged") {
		t.Errorf("the broker takes its new log key for damage:\n%s", journal)
	}
}

func (m *keyMigration) replaceCustodians(t *testing.T) {
	m.sh(t, "desk", "cp -r /root/custodians /home/dave/old; chown -R dave /home/dave/old")
	m.desk(t, "dave", `for c in c1 c2 c3; do pim-ssh breakglass keygen $c --no-passphrase; done
		pim-ssh breakglass custodians c1.pub c2.pub c3.pub --policy policy.yaml --key old/c1 --key old/c2 --yes
		pim-ssh breakglass kit --dir kit`)
	const enter = "cd kit; ssh -F ssh_config -o BatchMode=yes "
	m.await(t, "dave", enter+"-i ../c1 -i ../c2 db1 sudo -n true")
	for _, keys := range []string{"-i ../c1", "-i ../c1 -i ../old/c1", "-i ../old/c1 -i ../old/c2"} {
		m.As(t, "dave", "sh", "-c", enter+keys+" db1 true").Want(t, 255)
	}
}

func (m *keyMigration) replaceUserKeys(t *testing.T, users ...string) {
	for _, user := range users {
		m.Put(t, "desk", "/srv/new.pub", 0o644, []byte(m.desk(t, user, "ssh-keygen -q -t ecdsa -b 384 -N '' -f .ssh/id_ecdsa; cat .ssh/id_ecdsa.pub")))
		m.Put(t, "desk", "/srv/old.pub", 0o644, m.Get(t, "desk", "/home/"+user+"/.ssh/id_ed25519.pub"))
		m.desk(t, "dave", "pim-ssh user add "+user+" --keys /srv/new.pub --policy policy.yaml --yes")
		if user == "dave" { // keep a client that signs with the old key
			m.desk(t, user, "mkdir thief; cp -r .ssh .config .local thief")
		}
		m.desk(t, user, "pim-ssh login --no-sso --key .ssh/id_ecdsa")
		m.desk(t, "dave", "pim-ssh user remove "+user+" --keys /srv/old.pub --policy policy.yaml --yes")
	}
	// A grant ends with the key that requested or approved it.
	m.open = m.grant(t, "alice", "db-admin@db1", "1h", "bob")
}

// identityReplaced returns a script that succeeds once the brokers have a host's new identity.
func identityReplaced(host string) string {
	return "pim-ssh audit list --host " + host + " | grep -q 'replaces its identity'"
}

func (m *keyMigration) replaceBusyHost(t *testing.T) {
	m.awaitLogin(t, "alice", "postgres@db1")
	session := m.Begin(t, "alice", sshLine("postgres@db1", "while read word; do echo alive $word; done; test $word")...)
	session.Type(t, "before")
	session.Expect(t, "alive before", timeout)
	m.sh(t, "db1", "cp -a /var/lib/pim-ssh/host /root/old-host")
	join := m.desk(t, "dave", "pim-ssh host add db1 --new-key") + " --json"
	identity := regexp.MustCompile(`ecdsa-sha2-nistp384 [^"]+`).FindString(m.sh(t, "db1", join))
	if again := m.sh(t, "db1", join); identity == "" || !strings.Contains(again, identity) {
		t.Fatalf("the new identity is %q, and then: %s", identity, again)
	}
	isReplaced := identityReplaced("db1")

	// The host keeps its identity through a restart of the agent, and through other sessions.
	m.sh(t, "db1", "systemctl restart pim-hostd")
	m.awaitLogin(t, "alice", "postgres@db1")
	session.Type(t, "after")
	session.Expect(t, "alive after", timeout)
	m.As(t, "frank", "sh", "-c", isReplaced).Want(t, 1)
	session.End()

	m.await(t, "frank", isReplaced)
	m.awaitLogin(t, "alice", "postgres@db1")
	m.pim(t, "dave", "revoke", m.open, "--wait", "1m").Want(t, 0)
	if shown := m.pim(t, "alice", "show", m.open, "--json").Want(t, 0); strings.Contains(shown.Out+shown.Err, "another machine") {
		t.Errorf("alice cannot verify the old identity's reports:\n%s%s", shown.Out, shown.Err)
	}
	m.await(t, "frank", "pim-ssh audit show "+m.open+" --require-complete; pim-ssh audit grants --host db1 --require-complete")
	m.open = m.grant(t, "alice", "db-admin@db1", "1h", "bob")
}

func (m *keyMigration) comeBack(t *testing.T) {
	m.Start(t, "web1")
	m.grant(t, "erin", "db-admin@db1", "10m", "bob")
	m.awaitLogin(t, "erin", "postgres@db1")
	m.pim(t, "alice", "request", "web-deploy@web1", "--for", "10m", "--why", "back", "--totp", m.recovery[0]).Want(t, 0)
	m.awaitLogin(t, "alice", "deploy@web1")

	// web1 cannot reach a broker at the moment of its switch, and cannot tell that from a lost answer.
	m.sh(t, "web1", `mkdir /run/systemd/system/pim-hostd.service.d; cd /run/systemd/system/pim-hostd.service.d
		printf '[Service]\nExecStopPost=+ip route replace blackhole 10.77.0.11\n' >cut.conf; systemctl daemon-reload`)
	m.sh(t, "web1", m.desk(t, "dave", "pim-ssh host add web1 --new-key"))
	m.awaitJournal(t, "web1", "pim-hostd", "replaced this host's identity")
	m.awaitLogin(t, "alice", "deploy@web1")
	m.sh(t, "web1", "rm -r /run/systemd/system/pim-hostd.service.d; systemctl daemon-reload; ip route del blackhole 10.77.0.11")
	m.await(t, "frank", identityReplaced("web1"))
	m.awaitLogin(t, "alice", "deploy@web1")
	m.replaceUserKeys(t, "erin", "gwen")
	m.desk(t, "dave", "pim-ssh user remove mallory --policy policy.yaml --yes")
	wantWords(t, m.pim(t, "dave", "doctor", "--verbose").Out, "no key in the policy, or identity of a host that you can see, is on a 256-bit curve")
	for _, rule := range []string{"host_removed", "reports_missing", "host_key", "record_contradicted"} {
		if alerts := m.pim(t, "frank", "alerts").Out; strings.Contains(alerts, rule) {
			t.Errorf("the migration raised %s:\n%s", rule, alerts)
		}
	}
}

func (m *keyMigration) wantOldKeysRefused(t *testing.T) {
	for _, command := range []string{"block alice --why theft", "host add thief", "audit list"} {
		m.As(t, "dave", "sh", "-c", "HOME=$PWD/thief pim-ssh "+command).Refused(t)
	}
	wantWords(t, m.desk(t, "dave", "pim-ssh block --list"), "mallory")
	if got := m.ssh(t, "mallory", "mallory@db1", "true"); got.Code == 0 {
		t.Error("mallory's blocked key logs in")
	}

	m.sh(t, "db1", `cd /var/lib/pim-ssh; systemctl stop pim-hostd; mv host /root/new-host; cp -a /root/old-host host
		systemctl start pim-hostd`)
	m.awaitJournal(t, "db1", "pim-hostd", "THE BROKERS DO NOT KNOW THIS HOST")
	m.sh(t, "db1", "cd /var/lib/pim-ssh; systemctl stop pim-hostd; rm -r host; mv /root/new-host host; systemctl start pim-hostd")
}

func (m *keyMigration) wantOldData(t *testing.T) {
	newest := regexp.MustCompile(`[0-9a-f]{64}`).FindString(m.desk(t, "dave", "pim-ssh policy log --json | head -n 1"))
	m.desk(t, "frank", `pim-ssh audit verify
		pim-ssh audit play `+m.recorded+` --identity recordings.key --text --require-complete | grep -q before
		pim-ssh audit evidence verify evidence --require-complete --deployment `+m.deployment+`
		pim-ssh audit evidence play evidence --identity recordings.key --text --deployment `+m.deployment+` | grep -q before
		pim-ssh audit evidence `+m.recorded+` --out again
		pim-ssh audit evidence verify again --require-complete --deployment `+newest)
	m.pim(t, "frank", "audit", "evidence", "verify", "evidence", "--deployment", newest).Refused(t)

	m.desk(t, "dave", "pim-ssh cluster restore old-backup --identity "+ageKey+" --why fire --yes --out epoch --custodian c1 --custodian c3")
	m.lose(t, "b1")
	m.Put(t, "b1", "/root/epoch", 0o600, m.Get(t, "desk", "/home/dave/epoch"))
	m.sh(t, "b1", "pim-brokerd restore /root/epoch; systemctl start pim-brokerd")
	m.await(t, "dave", "pim-ssh cluster restore --finish --yes")
	m.await(t, "frank", "pim-ssh audit list | grep -q "+m.recorded[:7]+" || pim-ssh audit show "+m.recorded)
	m.await(t, "alice", "pim-ssh request db-admin@db1 --why again --no-wait --quiet >request")
	m.approve(t, m.desk(t, "alice", "cat request"), "bob")
	m.awaitLogin(t, "alice", "postgres@db1")
}
