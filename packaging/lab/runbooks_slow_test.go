//go:build lab && slow

package lab

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

const forkRunbook = "The policy has forked"

// runbooks is a deployment like that of deploy/production.md, on which the test follows the operators' runbooks.
type runbooks struct {
	*guideReader
	debs  map[string]string
	began time.Time

	// The final report may lack events between these two times.
	backedUp, restored statement.Time
	openAtBackup       []string // the ids of the grants that were open at the backup
}

// TestOperatorRunbooksWorkAsWritten grows a deployment as doctor advises, and turns on recordings. It then follows a
// drill, the runbooks, the backup guide and the operators' troubleshooting word for word. Before each section it
// creates the situation, and afterwards it checks the effect. At the end, the monthly report must lack only what was
// really lost.
func TestOperatorRunbooksWorkAsWritten(t *testing.T) {
	parallelFirst(t)
	debs := packages(t)
	l := labtest.Up(t, "--bare", "--idle", "--brokers", "3", "--hosts", "1")
	for _, machine := range []string{"b1", "b2", "b3", "db1"} {
		l.Renew(t, machine, "--bare")
	}
	r := &runbooks{guideReader: newGuideReader(t, l), debs: debs, began: time.Now()}
	runStep(t, "grow in twelve commands", func(t *testing.T) { firstLogin(t, l, debs).growInTwelveCommands(t) })
	runStep(t, "grow to production", r.growToProduction)
	runStep(t, "drill", r.drill)
	r.followGuide(t, "operate/runbooks.md", guideChecks{
		"The policy has expired": r.expired,
		"Change the policy":      r.change,
		"Joiner":                 r.joiner,
		"Leaver":                 r.leaver,
		"Lost laptop":            r.lostLaptop,
		"New CA key":             r.newCA,
		"Replace a broker":       r.replaceBroker,
		"A compromised broker":   r.compromisedBroker,
		"A compromised host":     r.compromisedHost,
		"Upgrade":                r.upgrade,

		forkRunbook: func(*testing.T, func()) {}, // TestHostsLockedByAPolicyForkRecoverWhenTheRunbookIsFollowed follows it
	})
	r.followGuide(t, "operate/backup.md", guideChecks{
		"Back up":                   r.backUp,
		"Restore":                   r.restore,
		"Restore onto new machines": r.restoreOntoNew,

		"Restore from a broker's disk": func(*testing.T, func()) {}, // cmd/pim-ssh/test/company/rollback_test.go follows it
	})
	r.followGuide(t, "operate/troubleshooting.md", guideChecks{
		"A host is not ready": func(t *testing.T, follow func()) {
			r.Exec(t, "db1", "systemctl", "stop", "pim-hostd.socket", "pim-hostd").Want(t, 0)
			follow()
			r.awaitLogin(t, "alice")
		},
		"A broker is down":          r.whileStopped("b3"),
		"The cluster has no leader": r.whileStopped("b2", "b3"),
	})
	runStep(t, "doctor", r.wantDoctorSatisfied)
	runStep(t, "monthly report", r.lastReport)
}

// requestAdminRoles makes dave an operator and frank an auditor, as the introduction to the runbooks says.
func (r *runbooks) requestAdminRoles(t *testing.T) {
	t.Helper()
	for user, role := range map[string]string{"dave": "operator", "frank": "auditor"} {
		request := r.typeAs(t, user, "pim-ssh request "+role+" --for 4h --why 'the runbooks' --no-wait")
		r.typeAs(t, "carol", "pim-ssh approve "+regexp.MustCompile(examples["r-7k2mq"]).FindString(request))
	}
}

// drill runs the break-glass drill. It leaves the review for later, so that it happens after db1 is reinstalled.
func (r *runbooks) drill(t *testing.T) {
	r.plugInSticks(t)
	section := readGuide(t, "deploy/break-glass.md").section(t, "Run a drill")
	r.typeCommand(t, guideCommand{prompt: "dave$", line: section.commands[0].line, fails: true,
		shows: []string{"try: pim-ssh request operator"}})
	r.requestAdminRoles(t)
	r.follow(t, section)
	r.awaitDrillInInbox(t)
}

// awaitDrillInInbox waits until the auditor can review both logins of the drill together, and returns its ID.
func (r *runbooks) awaitDrillInInbox(t *testing.T) string {
	t.Helper()
	r.typeCommand(t, guideCommand{prompt: "frank$", line: "pim-ssh inbox", shows: []string{"drill … 2 logins"}})
	return regexp.MustCompile(`\bd-[0-9]+`).FindString(r.typeAs(t, "frank", "pim-ssh inbox"))
}

// reportGaps returns why the monthly report is not verified. If a month has ended during the test, there are two reports.
func (r *runbooks) reportGaps(t *testing.T) (gaps []verdict.Reason) {
	t.Helper()
	for _, month := range slices.Compact([]string{r.began.UTC().Format("2006-01"), time.Now().UTC().Format("2006-01")}) {
		r.typeAs(t, "frank", "rm -f report-*.html; pim-ssh audit report --month "+month+" --json >report.json || test $? = 8")
		var report struct{ Verdict verdict.Verdict }
		if err := json.Unmarshal(r.Get(t, "desk", "/home/frank/report.json"), &report); err != nil {
			t.Fatal(err)
		}
		gaps = append(gaps, report.Verdict.Reasons...)
	}
	return gaps
}

// awaitReport waits until the monthly report has no gaps, other than those for which wasLost is true.
func (r *runbooks) awaitReport(t *testing.T, wasLost func(verdict.Reason) bool) {
	t.Helper()
	var gaps []verdict.Reason
	wait.Poll(time.Minute, func() bool {
		gaps = slices.DeleteFunc(r.reportGaps(t), wasLost)
		return len(gaps) == 0
	})
	for _, gap := range gaps {
		t.Errorf("the report is %s from %s to %s: %s: %s", gap.State, gap.From, gap.Until, gap.Code, gap.Text)
	}
}

// activeGrants returns the short IDs of a user's grants.
func (r *runbooks) activeGrants(t *testing.T, user string) (ids []string) {
	t.Helper()
	status := r.pim(t, user, "status").Want(t, 0).Out
	for _, m := range regexp.MustCompile(`(?m)^(g-[a-z2-7]+) .* active`).FindAllStringSubmatch(status, -1) {
		ids = append(ids, m[1])
	}
	return ids
}

// cancelGrants ends users' grants, because a report is incomplete while one is open on a host.
func (r *runbooks) cancelGrants(t *testing.T, users ...string) {
	t.Helper()
	for _, user := range users {
		for _, id := range r.activeGrants(t, user) {
			r.pim(t, user, "cancel", id, "--wait", "1m").Want(t, 0)
		}
	}
}

func (r *runbooks) lastReport(t *testing.T) {
	r.cancelGrants(t, "alice")
	r.awaitReport(t, r.wasLost)

	gaps := r.reportGaps(t)
	if !slices.ContainsFunc(gaps, func(gap verdict.Reason) bool { return gap.Code == "restored" }) {
		t.Error("the report does not show the restore")
	}
	if !slices.ContainsFunc(gaps, func(gap verdict.Reason) bool { return gap.Code == "reports-missing" }) {
		t.Error("the report does not show that the restore lost reports")
	}
}

// wasLost reports whether a gap in the report is explained by the events that the restore lost.
func (r *runbooks) wasLost(gap verdict.Reason) bool {
	switch gap.Code {
	case "restored", "reports-missing":
		return r.backedUp <= gap.Until && gap.Until <= r.restored
	case "grant-missing":
		return r.backedUp <= gap.From && gap.From <= r.restored
	case "running": // the report of its end was lost
		return slices.ContainsFunc(r.openAtBackup, func(id string) bool { return strings.HasPrefix(string(gap.Grant), id) })
	}
	return false
}

// whileStopped returns a check for a guide's section. It stops the given brokers first, and checks that all brokers
// answer afterwards.
func (r *runbooks) whileStopped(brokers ...string) func(t *testing.T, follow func()) {
	return func(t *testing.T, follow func()) {
		r.onBrokers(t, "stop", brokers...)
		follow()
		r.awaitBrokers(t)
	}
}

// wantGrantWorks gets a user a grant of db-admin on db1, and checks that they can log in.
func (r *runbooks) wantGrantWorks(t *testing.T, user string) {
	t.Helper()
	r.grant(t, user, "db-admin@db1", "30m", "bob")
	r.awaitLogin(t, user)
}

// openSession opens an ssh session under a user's grant. It stays open until something ends it.
func (r *runbooks) openSession(t *testing.T, user string) *labtest.Session {
	t.Helper()
	s := r.Begin(t, user, "ssh", "-t", "postgres@db1", "echo logged in; exec cat")
	s.Expect(t, "logged in", time.Minute)
	return s
}

// reinstall gives each machine a new disk without pim-ssh, and copies the package files to it.
func (r *runbooks) reinstall(t *testing.T, machines ...string) {
	t.Helper()
	for _, machine := range machines {
		r.Renew(t, machine, "--bare")
	}
	r.givePackages(t, r.debs, machines...)
}

func (r *runbooks) expired(t *testing.T, follow func()) {
	r.typeAs(t, "dave", "pim-ssh policy renew --expires 20s")
	r.typeAs(t, "carol", "pim-ssh policy approve")
	wait.Within(t, "the policy to expire", time.Minute, func() bool {
		return strings.Contains(r.pim(t, "dave", "doctor").Out, "Policy: it expired")
	})
	r.awaitRefusal(t, "alice")
	r.ssh(t, "alice", "db1", "true").Want(t, 0)
	follow()
	r.wantGrantWorks(t, "alice")
}

func (r *runbooks) change(t *testing.T, follow func()) {
	r.edit = func(policy string) string {
		head, roles, _ := strings.Cut(policy, "\nroles:")
		return head + "\nroles:" + strings.Replace(roles, "longest: 4h", "longest: 2h", 1)
	}
	follow()
	r.As(t, "dave", "grep", "-q", "# everything, on every host", "policy.yaml").Want(t, 0)
	r.pim(t, "alice", "request", "db-admin@db1", "--for", "3h", "--why", "too long", "--no-wait").Want(t, 2)
}

func (r *runbooks) joiner(t *testing.T, follow func()) {
	follow()
	r.wantGrantWorks(t, "gwen")
}

// leaver types the commands of integrate/leavers.md, to which the runbook links.
func (r *runbooks) leaver(t *testing.T, _ func()) {
	r.wantGrantWorks(t, "erin")
	session := r.openSession(t, "erin")
	page := string(read(t, filepath.Join(top, "packaging/doc/integrate/leavers.md")))
	runbook, _, _ := strings.Cut(page, "\n## Block leavers automatically\n")
	g, err := parseGuide(runbook)
	if err != nil {
		t.Fatal(err)
	}
	r.follow(t, g.section(t, "Offboard a user"))
	session.Wait(t, time.Minute)
	r.ssh(t, "erin", "db1", "true").Want(t, 255)
	r.pim(t, "erin", "request", "db-admin@db1", "--why", "once more", "--no-wait").Refused(t)
}

// lostLaptop moves alice's key to mallory, and leaves alice an empty account.
func (r *runbooks) lostLaptop(t *testing.T, follow func()) {
	r.give(t, "mallory$", "stolen", r.Get(t, "desk", "/home/alice/.ssh/id_ed25519"))
	thief := []string{"sh", "-c", thiefsSSH("-i stolen alice", "db1") + " true"}
	r.As(t, "mallory", thief...).Want(t, 0)
	r.As(t, "alice", "sh", "-ec", "ssh-add -D; rm -rf .ssh/* .config .local chain $XDG_RUNTIME_DIR/pim-ssh").Want(t, 0)
	follow()
	r.unlockNewKey(t, "alice")
	stolen := strings.Fields(r.As(t, "mallory", "ssh-keygen", "-y", "-f", "stolen").Want(t, 0).Out)[1]
	if strings.Contains(r.pim(t, "alice", "policy", "show").Want(t, 0).Out, stolen) {
		t.Error("the policy still lists the stolen key")
	}
	r.As(t, "mallory", thief...).Want(t, 255)
	r.wantGrantWorks(t, "alice")
}

func (r *runbooks) newCA(t *testing.T, follow func()) {
	ca := func() string {
		return strings.Fields(r.Exec(t, "b1", "ssh-keygen", "-y", "-f", brokerDir+"ca").Want(t, 0).Out)[1]
	}
	old := ca()
	r.edit = r.pastePrinted
	follow()
	wait.Within(t, "db1 to trust the new key in place of the old", time.Minute, func() bool {
		trusted := r.Exec(t, "db1", "sh", "-c", `grep -v '^#' $(sshd -T -C user=postgres | sed -n 's/^trustedusercakeys //p')`).Out
		return strings.Contains(trusted, ca()) && !strings.Contains(trusted, old)
	})
	r.awaitLogin(t, "alice")
}

// copySettingsToB3 copies the files that the runbook lists for a new broker.
func (r *runbooks) copySettingsToB3(t *testing.T) {
	t.Helper()
	r.unpack(t, "b3", r.pack(t, "b1", "/etc/pim-ssh/broker.yaml /etc/systemd/system/pim-brokerd.service.d /etc/pim-ssh/notify-*.url"))
}

// pack returns a tar file of paths on a machine.
func (r *runbooks) pack(t *testing.T, machine, paths string) []byte {
	t.Helper()
	r.Exec(t, machine, "sh", "-c", "tar -cf /root/copy.tar "+paths).Want(t, 0)
	return r.Get(t, machine, "/root/copy.tar")
}

func (r *runbooks) unpack(t *testing.T, machine string, packed []byte) {
	t.Helper()
	r.Put(t, machine, "/root/copy.tar", 0o600, packed)
	r.Exec(t, machine, "tar", "-C", "/", "-xf", "/root/copy.tar").Want(t, 0)
}

func (r *runbooks) replaceBroker(t *testing.T, follow func()) {
	r.reinstall(t, "b3")
	r.after["apt install ./pim-ssh-broker_*.deb"] = r.copySettingsToB3
	follow()
	clear(r.after)
	r.Kill(t, "b1") // now a majority needs the new b3
	wait.Within(t, "b2 and b3 to decide", time.Minute, func() bool {
		return r.pim(t, "gwen", "request", "db-admin@db1", "--why", "without b1", "--no-wait").Code == 0
	})
	r.Start(t, "b1")
	r.awaitBrokers(t)
}

func (r *runbooks) compromisedBroker(t *testing.T, follow func()) {
	r.Cut(t, "b3")
	r.edit = func(policy string) string {
		return regexp.MustCompile(`(?m)^  b3: .*\n`).ReplaceAllString(policy, "")
	}
	follow()
	if policy := r.pim(t, "alice", "policy", "show").Want(t, 0).Out; strings.Contains(policy, "b3:7443") {
		t.Errorf("alice still accepts b3:\n%s", policy)
	}

	r.reinstall(t, "b3")
	replace := readGuide(t, "operate/runbooks.md").section(t, "Replace a broker")
	r.after["apt install ./pim-ssh-broker_*.deb"] = r.copySettingsToB3
	r.follow(t, guideSection{commands: replace.commands[1:]})
	clear(r.after)
	if status := r.typeAs(t, "dave", "pim-ssh cluster status"); strings.Contains(status, "destination") {
		t.Error("the new broker has other destinations")
	}
	wait.Within(t, "three verified audit logs", time.Minute, func() bool {
		return strings.Count(r.run(t, guideCommand{prompt: "frank$", line: "pim-ssh audit verify"}).Out, ": verified: ") == 3
	})
}

func (r *runbooks) compromisedHost(t *testing.T, follow func()) {
	r.cancelGrants(t, "alice", "gwen")
	r.awaitReport(t, func(verdict.Reason) bool { return false }) // nothing has been lost so far

	r.reinstall(t, "db1")
	r.Exec(t, "db1", "sh", "-ec", "cd /etc/ssh; rm ssh_host_*; ssh-keygen -q -t ed25519 -N '' -f ssh_host_ed25519_key; systemctl restart ssh").Want(t, 0)
	r.Exec(t, "desk", "rm", "/etc/ssh/ssh_known_hosts").Want(t, 0)
	follow()
	r.wantGrantWorks(t, "alice")
	key := strings.Fields(string(r.Get(t, "db1", "/etc/ssh/ssh_host_ed25519_key.pub")))[1]
	r.As(t, "dave", "grep", "-rqF", key, "break-glass").Want(t, 0)
	r.typeAs(t, "frank", "pim-ssh access review "+r.awaitDrillInInbox(t)+" --why 'quarterly drill'")
}

func (r *runbooks) backUp(t *testing.T, follow func()) {
	r.openAtBackup = r.activeGrants(t, "alice")
	r.backedUp = statement.TimeOf(time.Now())
	follow()
}

func (r *runbooks) restore(t *testing.T, follow func()) {
	session := r.openSession(t, "alice")
	for _, broker := range []string{"b1", "b2"} {
		r.Exec(t, broker, "sh", "-ec", "systemctl stop pim-brokerd; rm "+brokerDir+"events.db").Want(t, 0)
	}
	r.followRestore(t, follow, session)
}

// restoreOntoNew follows the runbook for a restore onto newly installed brokers. It does not copy their old settings,
// because the troubleshooting page expects no destinations.
func (r *runbooks) restoreOntoNew(t *testing.T, follow func()) {
	session := r.openSession(t, "alice")
	r.onBrokers(t, "stop", "b3") // tar fails if a file changes
	recordings := r.pack(t, "b3", "--exclude=copied.json "+brokerDir+"pieces")
	r.reinstall(t, "b1", "b2", "b3")
	r.edit = r.pastePrinted
	r.followRestore(t, follow, session)
	r.Exec(t, "desk", "systemctl", "start", "pim-ssh-backup").Want(t, 0)

	r.onBrokers(t, "stop", "b3")
	r.unpack(t, "b3", recordings)
	r.onBrokers(t, "start", "b3")
	r.awaitBrokers(t)
	// Play the drill's second login, which was recorded before db1 was reinstalled.
	r.typeCommand(t, guideCommand{prompt: "frank$", shows: []string{"id -u"},
		line: "pim-ssh audit play e-3@db1 --identity recordings.key --text --require-complete"})
}

// followRestore checks that a restore ends a session. It ends the admins' grants too, so they request them again.
func (r *runbooks) followRestore(t *testing.T, follow func(), session *labtest.Session) {
	t.Helper()
	r.after["pim-ssh cluster status"] = r.requestAdminRoles
	follow()
	clear(r.after)
	session.Wait(t, time.Minute)
	r.wantGrantWorks(t, "alice")
	r.restored = statement.TimeOf(time.Now())
}

// upgrade installs the same programs under a later version, so that apt and the packages' scripts do an upgrade.
func (r *runbooks) upgrade(t *testing.T, follow func()) {
	later := map[string]string{}
	for name, file := range r.debs {
		tree := filepath.Join(t.TempDir(), name)
		tool(t, "dpkg-deb", "--raw-extract", file, tree)
		tool(t, "sed", "-i", "s/^Version: .*/&+1/", filepath.Join(tree, "DEBIAN/control"))
		later[name] = filepath.Join(t.TempDir(), filepath.Base(file))
		tool(t, "dpkg-deb", "--build", "-Znone", tree, later[name])
	}
	r.givePackages(t, later, guideMachines...)
	daemons := map[string]string{"b1": "pim-brokerd", "b2": "pim-brokerd", "b3": "pim-brokerd", "db1": "pim-hostd"}
	pid := func(machine string) string {
		return r.Exec(t, machine, "systemctl", "show", "--property=MainPID", daemons[machine]).Want(t, 0).Out
	}
	before := map[string]string{}
	for machine := range daemons {
		before[machine] = pid(machine)
	}
	session := r.openSession(t, "alice")
	follow()
	for machine, daemon := range daemons {
		if pid(machine) == before[machine] {
			t.Errorf("%s on %s was not restarted", daemon, machine)
		}
	}
	session.Type(t, "still here")
	session.Expect(t, "still here\r\nstill here", time.Minute)
	r.wantGrantWorks(t, "alice")
}
