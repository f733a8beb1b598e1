//go:build lab && slow && platforms

package lab

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	brokerevent "pim-ssh/broker/rules/event"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

var (
	release050 = release{"0.5.0", "3e2a8fdb37b2710aae51ee7313226c9fa3993026", 8}
	release060 = release{"0.6.0", "13766789ccfd53197178f404c87c25b3363ab76a", 9}
)

// This is TestADeploymentUpgradesInPlace for the releases between the oldest and the newest.
func TestDeploymentUpgradesInPlaceFromIntermediateReleases(t *testing.T) {
	parallel(t)
	for _, from := range []release{release050, release060} {
		t.Run(from.version, func(t *testing.T) { upgradeInPlace(t, from) })
	}
}

const (
	// oldClient is a copy of pim-ssh on desk that the upgrade does not replace.
	oldClient = "/opt/old/pim-ssh"

	// upgradeDelay is stewards.delay. The upgrade must fit into it, even on a busy machine.
	upgradeDelay = 3 * time.Minute
)

// productionUpgrade is a lab that the newest release set up, with three brokers and an identity provider. The stewards
// are carol, dave and gwen. The host web1 and the user alice stay on that release for as long as possible.
type productionUpgrade struct {
	newDeployment
	from      release
	debs      map[string]string // the packages built from this checkout
	backupKey string

	session         *labtest.Session // an open ssh session of the SSO user zoe on db1
	sessionGrant    string
	pendingRequest  string // erin's request, which waits for approval
	waitingRevision int    // a delayed revision that makes mallory eligible for db-admin and web-deploy
	announcedEffect string // when that revision takes effect, as the old release showed it to stewards
	earliestEffect  time.Time
}

// A deployment with everything that its release's doctor recommends is upgraded as operate/upgrading.md says, with an open
// session, a pending request and a waiting revision.
func TestAProductionDeploymentUpgradesInPlace(t *testing.T) {
	labtest.InstallTrees(t, "directory")
	parallel(t)
	u := &productionUpgrade{from: newestRelease, debs: packages(t)}
	source := packageRelease(t, u.from.commit)
	copySystems(t, source, "bookworm", "directory")
	u.Lab = labtest.UpFrom(t, source, "--brokers", "3", "--directory")

	runStep(t, "follow the advice of the old release", u.followAdvice)
	runStep(t, "its doctor finds nothing missing", func(t *testing.T) { u.wantNothingMissing(t, oldClient) })
	u.openSession(t) // not in a subtest, or the session would end with it
	runStep(t, "leave a request and a revision waiting", u.leaveWaiting)
	runStep(t, "upgrade the brokers", u.upgradeBrokers)
	runStep(t, "the old release works with the new brokers", u.wantOldReleaseWorks)
	runStep(t, "upgrade db1 and the clients", u.upgradeHostAndClients)
	if u.switchesRules() {
		runStep(t, "switch to the newest rules", u.switchRules)
		runStep(t, "the old release works under the newest rules", u.wantOldReleaseWorks)
	}
	runStep(t, "the revision takes effect after its delay", u.awaitRevision)
	runStep(t, "the request is granted", u.grantPendingRequest)
	runStep(t, "upgrade web1 and alice", u.upgradeTheRest)
	runStep(t, "the session ends when it is revoked", u.revokeSession)
	runStep(t, "the upgrade raised no false alert", u.checkAlerts)
}

func (u *productionUpgrade) switchesRules() bool { return u.from.rules < brokerevent.Rules }

// typeAs runs a command on a terminal, where it can ask for confirmation and for the PIN of a security key.
func (u *productionUpgrade) typeAs(t *testing.T, user, line string) string {
	t.Helper()
	return u.start(t, user+"$", line).finish(t).Output()
}

// setPolicy has two stewards sign a change.
func (u *productionUpgrade) setPolicy(t *testing.T, settings string) string {
	t.Helper()
	u.typeAs(t, "dave", "pim-ssh policy edit "+settings)
	return u.typeAs(t, "carol", "pim-ssh policy approve")
}

// followAdvice sets up everything else that the old release's doctor recommends. The lab already has three brokers,
// three custodians and SSO.
func (u *productionUpgrade) followAdvice(t *testing.T) {
	u.Exec(t, "desk", "install", "-D", "/usr/bin/pim-ssh", oldClient).Want(t, 0)
	wantSaid(t, u.As(t, "alice", oldClient, "version").Want(t, 0), u.from.version)
	u.As(t, "alice", oldClient, "login", "--setup", "--no-sso").Want(t, 0)
	u.plugInSecurityKeys(t)
	u.revise(t, "dave: {", "dave: {subjects: {corp: none}, ", "alice: {", "alice: {subjects: {corp: none}, ",
		"mallory: {", "mallory: {subjects: {corp: none}, ",
		"[deploy]\n    eligible: [", "[deploy]\n    eligible: [alice, ")

	u.typeAs(t, "dave", "pim-ssh policy require-mfa")
	for _, steward := range []string{"carol", "gwen"} {
		adding := u.start(t, "dave$", "pim-ssh user add "+steward+" --steward --security-key")
		login := u.start(t, steward+"$", adding.next(t, "pim-ssh login "))
		login.await(t, "waiting for dave")
		adding.finish(t)
		login.finish(t)
	}
	u.typeAs(t, "dave", "pim-ssh breakglass kit")
	said := u.typeAs(t, "dave", "mkdir backups && pim-ssh cluster backup backups --new-key backup.key")
	u.backupKey = regexp.MustCompile(examples["age1…"]).FindString(said)
	u.addBackupJob(t)
	u.addNotifications(t)
	u.typeAs(t, "dave", "pim-ssh policy add-admin-roles")
	u.typeAs(t, "dave", "pim-ssh policy edit stewards.threshold=2")
	u.setPolicy(t, fmt.Sprintf("stewards.delay=%.0fm", upgradeDelay.Minutes()))

	// These grants and SSO sessions must survive the upgrade too.
	u.approve(t, u.ask(t, "dave", "operator", "2h"), "carol")
	u.approve(t, u.ask(t, "frank", "auditor", "2h"), "carol")
	for _, user := range []string{"zoe", "xavier"} {
		u.pim(t, user, "login", "--setup", "--timeout", "1m").Want(t, 0)
	}
}

func (u *productionUpgrade) addBackupJob(t *testing.T) {
	adding := u.start(t, "dave$", "pim-ssh user add pim-ssh-backup")
	command := strings.TrimSuffix(adding.await(t, `/usr/share/pim-ssh/setup-backup \S+ KEY`), "KEY")
	u.Put(t, "desk", "/root/backup.pub", 0o644, []byte(u.backupKey))
	setup := u.start(t, "desk#", command+"$(</root/backup.pub)")
	adding.finish(t)
	setup.finish(t)
}

// addNotifications gives each broker a notification destination, a fake chat service on its own loopback address.
func (u *productionUpgrade) addNotifications(t *testing.T) {
	for _, broker := range []string{"b1", "b2", "b3"} {
		u.Put(t, broker, "/usr/local/bin/chat", 0o755, []byte(chatServer))
		u.Exec(t, broker, "sh", "-ec", `systemd-run systemd-socket-activate --accept --inetd -l 127.0.0.1:8080 /usr/local/bin/chat
			pim-brokerd add-notify chat generic+http://127.0.0.1:8080/`).Want(t, 0)
		u.awaitBroker(t, broker, u.from.version)
	}
	u.typeAs(t, "dave", "pim-ssh alerts notify test")
}

// awaitOutput repeats a shell command as dave until it succeeds and prints a line that has all of words.
func (u *productionUpgrade) awaitOutput(t *testing.T, command string, words ...string) {
	t.Helper()
	hasWords := func(line string) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(strings.Fields(line), word) })
	}
	var got labtest.Result
	if !wait.Poll(timeout, func() bool {
		got = u.As(t, "dave", "sh", "-c", command)
		return got.Code == 0 && slices.ContainsFunc(strings.Split(got.Out, "\n"), hasWords)
	}) {
		t.Fatalf("%s: want exit code 0 and a line with %q, got %d:\n%s%s", command, words, got.Code, got.Out, got.Err)
	}
}

func (u *productionUpgrade) awaitBroker(t *testing.T, broker, version string) {
	t.Helper()
	u.awaitOutput(t, "pim-ssh cluster status", broker, version, "yes")
}

func (u *productionUpgrade) awaitLogin(t *testing.T, user, destination string) {
	t.Helper()
	var got labtest.Result
	wait.Poll(timeout, func() bool {
		got = u.ssh(t, user, destination, "true")
		return got.Code == 0
	})
	got.Want(t, 0)
}

// wantNothingMissing waits until a client's doctor says that everything is in place.
func (u *productionUpgrade) wantNothingMissing(t *testing.T, client string) {
	t.Helper()
	const checks = 12
	var said string
	if !wait.Poll(timeout, func() bool {
		said = u.As(t, "dave", client, "doctor", "--json").Want(t, 0).Out
		var missing []string
		for line := range strings.Lines(said) {
			var result struct{ Check, State string }
			if err := json.Unmarshal([]byte(line), &result); err != nil {
				t.Fatalf("cannot parse the output of doctor: %v: %s", err, line)
			}
			// This deployment runs no drills, keeps its policy version, and leaves its alerts and reviews open.
			if result.State != "ok" && !slices.Contains([]string{"drill", "policy-version", "alerts", "reviews", "inbox"}, result.Check) {
				missing = append(missing, result.Check)
			}
		}
		return strings.Count(said, "\n") >= checks && len(missing) == 0
	}) {
		t.Errorf("%s doctor: want nothing missing, got:\n%s", client, said)
	}
}

func (u *productionUpgrade) openSession(t *testing.T) {
	u.sessionGrant = u.grant(t, "zoe", "db-admin@db1", "1h", "bob")
	u.awaitLogin(t, "zoe", "postgres@db1")
	u.session = u.Begin(t, "zoe", sshLine("postgres@db1", "while read word; do echo alive $word; done")...)
	u.wantSessionAlive(t)
}

func (u *productionUpgrade) wantSessionAlive(t *testing.T) {
	t.Helper()
	word := time.Now().Format(time.RFC3339Nano)
	u.session.Type(t, word)
	u.session.Expect(t, "alive "+word, timeout)
}

func (u *productionUpgrade) leaveWaiting(t *testing.T) {
	u.pendingRequest = u.ask(t, "erin", "db-admin@db1", "30m")
	u.earliestEffect = time.Now().Add(upgradeDelay)
	said := u.setPolicy(t, `'groups.engineers=[alice, erin, mallory]' 'roles.web-deploy.eligible=[alice, mallory, "corp:dba"]'`)
	waiting := regexp.MustCompile(`revision \d+ is waiting`).FindString(said)
	if _, err := fmt.Sscanf(waiting, "revision %d", &u.waitingRevision); err != nil {
		t.Fatalf("the revision does not wait: %v", err)
	}
	status := u.pim(t, "gwen", "status").Want(t, 0).Err
	u.announcedEffect = regexp.MustCompile(`takes effect \S+Z`).FindString(status)
	if u.announcedEffect == "" {
		t.Fatalf("status does not say when the revision takes effect:\n%s", status)
	}
	for _, host := range bothHosts {
		u.awaitJournal(t, host, "pim-hostd", fmt.Sprintf(`waiting for its delay" revision=%d`, u.waitingRevision))
	}
	u.wantAllThreeUnchanged(t)
}

// wantAllThreeUnchanged checks that the session is open, the request is pending and the revision is waiting.
func (u *productionUpgrade) wantAllThreeUnchanged(t *testing.T) {
	t.Helper()
	u.wantSessionAlive(t)
	if state := u.showJSON(t, "erin", u.pendingRequest)["state"]; state != "pending" {
		t.Errorf("erin's request is %v", state)
	}
	status := u.pim(t, "gwen", "status").Want(t, 0)
	request := u.pim(t, "mallory", "request", "db-admin@db1", "--why", "too early", "--no-wait")
	if time.Now().After(u.earliestEffect) {
		t.Fatal("this machine is too slow to upgrade within upgradeDelay")
	}
	wantSaid(t, status, fmt.Sprintf("policy revision %d, signed by carol,dave, is waiting", u.waitingRevision), u.announcedEffect)
	request.Want(t, 4)
}

// install upgrades packages of the old release on a machine.
func (u *productionUpgrade) install(t *testing.T, machine string, names ...string) {
	t.Helper()
	for _, name := range names {
		wantSaid(t, u.Exec(t, machine, "dpkg-query", "--show", name).Want(t, 0), u.from.version)
		u.Put(t, machine, "/root/"+name+".deb", 0o644, read(t, u.debs[name]))
	}
	u.Exec(t, machine, "sh", "-c", "apt install --yes /root/*.deb").Want(t, 0)
}

// newVersion returns the version of the packages that were built from this checkout.
func (u *productionUpgrade) newVersion() string {
	return strings.Split(filepath.Base(u.debs["pim-ssh"]), "_")[1]
}

func (u *productionUpgrade) backUp(t *testing.T) {
	t.Helper()
	u.typeAs(t, "dave", "pim-ssh cluster backup backups --to "+u.backupKey)
	u.Exec(t, "desk", "systemctl", "start", "pim-ssh-backup.service").Want(t, 0)
}

func (u *productionUpgrade) upgradeBrokers(t *testing.T) {
	u.backUp(t)
	for _, broker := range []string{"b1", "b2", "b3"} {
		u.install(t, broker, "pim-ssh-broker")
		u.awaitBroker(t, broker, u.newVersion())
		u.wantAllThreeUnchanged(t)
	}
}

// wantOldReleaseWorks takes a grant on web1 from its request to its revocation, with only the old client.
func (u *productionUpgrade) wantOldReleaseWorks(t *testing.T) {
	u.awaitOutput(t, oldClient+" host list", "web1", u.from.version, "ready")
	got := u.As(t, "alice", oldClient, "request", "web-deploy@web1", "--why", t.Name(), "--no-wait", "--quiet").Want(t, 0)
	request := strings.TrimSpace(got.Out)
	u.As(t, "xavier", oldClient, "approve", "--yes", request).Want(t, 0)
	u.awaitLogin(t, "alice", "deploy@web1")
	u.typeAs(t, "dave", oldClient+" revoke --why enough "+grantOf(request))
	u.ssh(t, "alice", "deploy@web1", "true").Want(t, 255)

	for _, command := range []string{"status", "inbox", "alerts", "cluster status", "policy log", "show " + request} {
		u.As(t, "dave", "sh", "-c", oldClient+" "+command).Want(t, 0)
	}
	u.wantNothingMissing(t, oldClient)
}

func (u *productionUpgrade) upgradeHost(t *testing.T, host string) {
	t.Helper()
	u.install(t, host, "pim-ssh-host", "pim-ssh")
	u.awaitOutput(t, "pim-ssh host list", host, u.newVersion(), "enforcing", "ready")
	u.Exec(t, host, "pim-hostd", "doctor").Want(t, 0)
}

func (u *productionUpgrade) upgradeHostAndClients(t *testing.T) {
	u.upgradeHost(t, "db1")
	u.awaitLogin(t, "zoe", "postgres@db1")
	u.install(t, "desk", "pim-ssh")
	u.awaitLogin(t, "zoe", "postgres@db1") // with the certificate and the ssh_config that the old release saved
	for _, user := range []string{"zoe", "erin", "mallory"} {
		u.pim(t, user, "login", "--setup", "--no-sso").Want(t, 0)
	}
	u.wantAllThreeUnchanged(t)
}

// switchRules moves the cluster to the newest rules. It checks that the old client can verify and back up the audit log
// before the switch, and refuses to afterwards.
func (u *productionUpgrade) switchRules(t *testing.T) {
	readers := map[string]string{
		"frank": oldClient + " audit verify",
		"dave":  oldClient + " cluster backup backups --to " + u.backupKey,
	}
	for user, command := range readers {
		u.typeAs(t, user, command)
	}
	raise := fmt.Sprintf("pim-ssh cluster rules %d", brokerevent.Rules)
	wantSaid(t, u.pim(t, "dave", "cluster", "rules").Want(t, 0), raise, "first upgrade pim-ssh for auditors, operators and the backup job")
	u.start(t, "dave$", raise).finish(t).await(t, "an older pim-ssh can no longer verify or back up")
	u.wantAllThreeUnchanged(t)
	for user, command := range readers {
		var got labtest.Result
		wait.Poll(timeout, func() bool { // the audit log is published a moment later
			got = u.As(t, user, "sh", "-c", command)
			return got.Code != 0
		})
		wantSaid(t, got.Refused(t), "this pim-ssh is too old")
	}
	u.backUp(t)
}

// awaitRevision checks that the upgrade has neither shortened the delay nor lost the revision, on hosts of both releases.
func (u *productionUpgrade) awaitRevision(t *testing.T) {
	wait.Within(t, "the revision to take effect", max(0, time.Until(u.earliestEffect))+timeout, func() bool {
		return u.pim(t, "dave", "policy", "status").Code == 0
	})
	if early := time.Until(u.earliestEffect); early > time.Second { // brokers count whole seconds
		t.Errorf("the revision took effect %v early", early)
	}
	for _, host := range bothHosts {
		u.awaitPolicy(t, host, fmt.Sprintf("revision=%d", u.waitingRevision))
	}
	u.grant(t, "mallory", "db-admin@db1", "30m", "bob")
	u.awaitLogin(t, "mallory", "postgres@db1")
	u.grant(t, "mallory", "web-deploy@web1", "30m", "xavier")
	u.awaitLogin(t, "mallory", "deploy@web1")
}

func (u *productionUpgrade) grantPendingRequest(t *testing.T) {
	u.approve(t, u.pendingRequest, "bob")
	u.awaitLogin(t, "erin", "postgres@db1")
	u.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
}

func (u *productionUpgrade) upgradeTheRest(t *testing.T) {
	u.upgradeHost(t, "web1")
	u.awaitLogin(t, "mallory", "deploy@web1")

	u.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	u.grant(t, "alice", "web-deploy@web1", "10m", "xavier")
	u.awaitLogin(t, "alice", "deploy@web1")
	u.wantNothingMissing(t, "pim-ssh")
}

func (u *productionUpgrade) revokeSession(t *testing.T) {
	u.wantSessionAlive(t)
	u.typeAs(t, "dave", "pim-ssh revoke --why enough --wait 1m "+u.sessionGrant)
	u.session.Wait(t, timeout).Refused(t)
	u.pim(t, "frank", "audit", "verify").Want(t, 0)
}

func (u *productionUpgrade) checkAlerts(t *testing.T) {
	expected := regexp.MustCompile(`"rule":"(policy_change|cluster_change|fast_approval)"`)
	for alert := range strings.Lines(u.pim(t, "dave", "alerts", "--json").Want(t, 0).Out) {
		if !expected.MatchString(alert) {
			t.Errorf("unexpected alert: %s", alert)
		}
	}
	lastAlert := fmt.Sprintf("revision %d", u.waitingRevision)
	if u.switchesRules() {
		lastAlert = fmt.Sprintf("rules version to %d", u.from.rules+1)
	}
	hasNotified := func(broker string) bool {
		return u.Exec(t, broker, "grep", "-q", lastAlert, "/run/chat").Code == 0
	}
	if !slices.ContainsFunc([]string{"b1", "b2", "b3"}, hasNotified) {
		t.Errorf("no broker sent an alert with %q to the destination that the old release set up", lastAlert)
	}
}
