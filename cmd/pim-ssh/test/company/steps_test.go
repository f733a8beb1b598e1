//go:build root && slow

package company

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// stepKind describes one kind of step, and which other steps it may overlap.
type stepKind struct {
	run         func(*company)
	revises     bool   // it changes the policy, so it cannot start while another revision is pending
	removesHost bool   // it waits until grants by label have ended, because a removed host cannot report their end
	isAlone     bool   // it does not start while another step is in progress
	alerts      string // the alert rules that it may trigger, because an attack would look the same
}

func stepKinds() map[string]stepKind {
	return map[string]stepKind{
		"request":   {run: func(c *company) { c.access(c.as(c.pick(append(slices.Clone(c.engineers), "zoe")...))) }},
		"extension": {run: (*company).extension},
		"run":       {run: (*company).singleCommand, isAlone: true},
		"job":       {run: (*company).job},
		"joiner":    {run: (*company).joiner, revises: true},
		"leaver":    {run: (*company).leaver, revises: true, alerts: "key_block"},
		"handover":  {run: (*company).handover, revises: true, alerts: "policy_change"},
		"laptop":    {run: (*company).lostLaptop, isAlone: true, alerts: "key_block policy_change"},
		"renewal":   {run: (*company).renew, revises: true},
		"relabel":   {run: (*company).relabel, revises: true},
		"reinstall": {run: (*company).reinstall, removesHost: true},
		"scale":     {run: (*company).scaleOut, revises: true},
		"away":      {run: (*company).switchOff},
		"broker":    {run: (*company).replaceBroker, revises: true, alerts: "cluster_change policy_change"},
		"reboot":    {run: (*company).reboot},
		"backup":    {run: (*company).backUp},
		"restore":   {run: (*company).restore, isAlone: true},
		"review":    {run: (*company).review, isAlone: true},

		"renumber": {run: oneOf((*company).renumberHost, (*company).renumberBroker), isAlone: true},
		"clone":    {run: oneOf((*company).cloneHost, (*company).cloneBroker), isAlone: true},
		"rollback": {run: oneOf((*company).rollBackHost, (*company).rollBackBroker, (*company).rollBackCluster), isAlone: true},
		"clock": {run: oneOf((*company).jumpHostClock, (*company).jumpBrokerClock, (*company).jumpClusterClock),
			isAlone: true, alerts: "clock_skew host_finding"},
		"offline": {run: (*company).workOffline, isAlone: true},
		"cut":     {run: (*company).cutLink, isAlone: true},
	}
}

// otherSteward returns the computer of a random steward. It skips the named one, and any whose laptop is lost.
func (c *company) otherSteward(not string) *computer {
	others := slices.DeleteFunc(slices.Clone(c.stewards), func(name string) bool { return name == not || c.busy[name] })
	return c.as(others[c.choices.IntN(len(others))])
}

func (c *company) renew() { c.revise(c.otherSteward(""), "policy renew") }

// invite gives a user a new computer, and adds its key to the policy with pim-ssh user add.
func (c *company) invite(by *computer, name, flags string) {
	line := "user add " + name + " " + flags
	invited := by.do("%s --no-wait", line)
	pc := c.newComputer(name)
	login := pc.acceptInvitation(invited)

	c.reviseWithRetry(by, line, func() outcome {
		repeated := by.try("%s --no-wait", line)
		wasCancelled := strings.Contains(repeated.stderr, "cancelled the join code")
		if repeated.code != 0 {
			// policy.yaml may still have the key from a discarded revision, and user add has warned not to publish it.
			const discard = "policy show --replace --out policy.yaml"
			if wasCancelled && strings.Contains(repeated.stderr, discard) {
				c.markReached("a steward discards an unpublished key")
				by.do(discard)
			}
			repeated = by.do("%s --no-wait", line)
		}
		if !wasCancelled && !strings.Contains(repeated.stderr, "cancelled the join code") {
			return repeated
		}

		// A removal or a renewal discards any revision that is waiting for its delay, so this key needs a new invitation.
		c.markReached("an invitation must be sent again")
		if cancelled := login.wait(); cancelled.code == 0 {
			c.fail("a cancelled invitation works", cancelled)
		}
		login = pc.acceptInvitation(repeated)
		return by.do("%s", line)
	})
	login.succeed()
}

// acceptInvitation starts the login command that user add has printed. That command waits for the steward.
func (pc *computer) acceptInvitation(invited outcome) (login *process) {
	c := pc.c
	code := joinCode.FindString(invited.stdout)
	c.await("the broker in a join code stays unavailable", func() error {
		login = pc.start("login " + code)
		if login.printed(regexp.MustCompile("invited you")) != "" {
			return nil
		}
		refused := login.wait()
		if refused.code != broker.Unavailable.ExitCode() {
			c.fail("an invitation does not work", refused)
		}
		return refused.err()
	})
	return login
}

func (c *company) joiner() {
	name := c.newName("user")
	c.invite(c.otherSteward(""), name, "--role root")
	c.engineers = append(c.engineers, name)
	c.noteEligible(name)
}

func (c *company) leaver() {
	if len(c.engineers) < 2 {
		c.withoutOverlap(c.joiner)
	}
	name := c.pick(c.engineers...)
	c.engineers = slices.DeleteFunc(c.engineers, func(other string) bool { return other == name })
	var last access
	c.withoutOverlap(func() { last = c.requestAndLogIn(c.as(name), "request") })
	steward := c.otherSteward("")
	// A whole file would undo a concurrent change. Editing the file cannot be repeated after a kill.
	if !c.busy[aStep] && c.kills == nil && c.choices.IntN(2) == 0 {
		c.withoutOverlap(func() { c.dropFromFile(steward, name) })
		c.checkEnds(last)
	} else {
		c.blockAndRemove(steward, name, last)
	}
	c.leavers = append(c.leavers, name)
	c.noteIneligible(name)
}

func (c *company) blockAndRemove(steward *computer, name string, last access) {
	c.block(steward, name, "has left")
	c.checkEnds(last)
	removed := c.revise(steward, "user remove %s", name)
	if c.paired != nil && strings.Contains(removed.stderr, "was not updated") { // a removal does not wait for the other step
		c.markReached("a removal leaves policy.yaml to the steward")
		c.pause(stepNeedsQuiet)
		steward.try("user remove %s --propose=false", name)
	}
}

func (c *company) handover() {
	successor := c.otherSteward(c.operator).owner
	c.successor = successor
	c.revise(c.otherSteward(""), "policy edit roles.operator.eligible=[%s]", successor)
	c.handOverTo(successor)
	c.successor = ""
}

func (c *company) handOverTo(successor string) {
	c.noteIneligible(c.operator)
	c.noteEligible(successor)
	c.operator = successor
}

func (c *company) lostLaptop() {
	name := c.pick(c.stewards...)
	colleague := c.otherSteward(name)
	stolen := c.as(name)
	c.block(colleague, name, "laptop stolen")
	c.withoutOverlap(func() { c.invite(colleague, name, "--lost") })
	if o := stolen.try("policy renew"); o.code == 0 {
		c.fail("a stolen laptop still signs", o)
	}
}

// access is a grant with which a user has logged in to a host.
type access struct {
	id, certificate string
	host            *companyHost
}

// requestAndLogIn requests root on a random production host, has a steward approve it, and logs in. It also checks that
// hosts outside the grant refuse the certificate.
func (c *company) requestAndLogIn(pc *computer, command string) access {
	covered := slices.DeleteFunc(c.hostNames(), func(name string) bool { return c.hosts[name].tier != "prod" })
	host := c.hosts[c.pick(covered...)]
	host.switchOn()
	scope := host.name
	if c.choices.IntN(3) == 0 && !stepKinds()[c.otherKind()].removesHost {
		scope = "tier=prod"
	}
	requestedAt := c.now()
	reason := c.newName("INC-") + " is open"
	request, id := pc.request(fmt.Sprintf("%s root@%s --why %q", command, scope, reason))
	c.checkChatHas(reason)
	c.meanwhile()
	grant := c.approve(c.otherSteward(""), request, id, "root")
	grant.hosts = []string{host.name}
	grant.isByLabel = scope != host.name
	for _, name := range covered {
		other := c.hosts[name]
		if grant.isByLabel && !c.busy[name] && other.isOnline && other.tier == "prod" && other.installed.Before(requestedAt) {
			grant.hosts = append(grant.hosts, name)
		}
	}
	c.busy[allHosts] = scope != host.name
	a := access{id: id, host: host, certificate: pc.do("access cert %s", id).stdout}
	c.checkAdmitted(pc, a)
	for name, other := range c.hosts {
		isCovered := other.tier == "prod" && (scope == "tier=prod" || other == host)
		if !isCovered && other.isOnline && !c.busy[name] && other.admits(a.certificate) == nil {
			c.fail("a host admits a grant that does not cover it", name)
		}
	}
	return a
}

func (c *company) access(pc *computer) {
	a := c.requestAndLogIn(pc, "request")
	if c.choices.IntN(2) == 0 {
		pc.do("cancel %s", a.id)
	} else {
		c.operate("revoke %s --no-wait", a.id)
	}
	c.checkEnds(a)
}

// extension extends a grant, and lets the extension expire. If another step is waiting, it cancels the extension instead.
func (c *company) extension() {
	pc := c.as(c.pick(append(slices.Clone(c.engineers), "zoe")...))
	var a access
	c.withoutOverlap(func() { a = c.requestAndLogIn(pc, "request") })
	request, id := pc.request("extend " + a.id + ` --for 2h --why "not done yet"`)
	c.meanwhile()
	first := c.history.find(grantID(a.id))
	second := c.approve(c.otherSteward(""), request, id, "root")
	second.hosts = []string{a.host.name}
	second.isByLabel = first.isByLabel
	second.related = first.id
	first.related = second.id
	if c.busy[aStep] { // the overlapping step cannot wait for hours
		pc.do("cancel %s", id)
		c.checkEnds(a)
		c.noteEnded(id)
		second.began.until = c.now()
		return
	}
	window := decodeLines[struct{ From, Until time.Time }](c, pc.do("show g-%s --json", id[2:]))[0]
	c.advanceClocks(window.From.Sub(c.now()).Round(time.Second) + time.Minute)
	first.ended.since = window.From
	second.began = period{window.From, window.From}
	a.certificate = pc.do("access cert %s", id).stdout
	c.checkAdmitted(pc, access{id: id, certificate: a.certificate, host: a.host})
	second.ended = period{window.Until, window.Until}
	c.advanceClocks(window.Until.Sub(window.From))
	c.checkEnds(a)
}

// singleCommand requests and approves a grant for one command. There is no sshd to run it, so the step passes the
// session's reports directly to the host's reporter.
func (c *company) singleCommand() {
	c.kills = nil
	pc := c.as(c.pick(c.engineers...))
	host := c.hosts["db1"]
	host.switchOn()
	text := "systemctl restart " + c.newName("shop")
	var short string
	c.await("a command is not requested", func() error {
		o := pc.try("run root@db1 --role root --why %q --no-wait -- %s", c.newName("INC-")+" is open", text)
		if short = regexp.MustCompile(`\br-[a-z2-7]+`).FindString(o.stderr); short == "" {
			pc.learnOfNewBrokers(o) // try does not, because run exits with 125 for all of its own errors
			return o.err()
		}
		return nil
	})
	id := regexp.MustCompile(`r-[a-z2-7]{26}`).FindString(pc.do("show %s --json", short).stdout)
	steward := c.otherSteward("")
	before := c.now()
	steward.do("approve %s", id)
	grant := c.noteGrant(id, pc.owner, "root", steward, before)
	grant.hosts = []string{host.name}
	grant.logins = grant.hosts
	grant.command = text
	grant.exitStatus = anyOf(c, new(0), new(3), new(statement.NotStarted), nil)

	for _, what := range []statement.ReportWhat{statement.SessionOpened, statement.CommandRan, statement.SessionClosed} {
		r := statement.Report{What: what, Grant: grant.id, Session: "s-9999", Service: "sshd", Account: "root", At: statement.TimeOf(c.now())}
		if what == statement.CommandRan {
			r.Command = text
		} else if what == statement.SessionClosed && grant.exitStatus != nil {
			r.Extra = statement.ExitExtra(*grant.exitStatus)
		}
		host.reporter.Put(r)
	}
	c.awaitReports(host)
	grant.ended.since = c.now()
	pc.do("cancel %s", id)
	c.noteEnded(id)
	if strings.Contains(c.chat.messages.String(), text) {
		c.fail("chat gets the text of a command", text)
	}
	c.askGrants(auditQuestion{period: grant.began.widened(time.Minute), user: grant.user, role: grant.role, host: host.name})
}

// job gets a grant for a CI job on a new runner, which has only the signed policy file from the first day.
func (c *company) job() {
	runner := c.newComputer("ci")
	delete(runner.Env, "SSH_AUTH_SOCK")
	for _, variable := range c.github.Job(nil) {
		name, value, _ := strings.Cut(variable, "=")
		runner.Env[name] = value
	}
	if c.hasDelay { // the job's token would expire while a revision waits
		c.busy[thePolicy] = true
	}
	a := c.requestAndLogIn(runner, "access pipeline --chain chain")
	runner.do("cancel %s", a.id)
	c.checkEnds(a)
}

func (c *company) hostNames() []string { return slices.Sorted(maps.Keys(c.hosts)) }

// relabel moves db2 into or out of production. If another step is using db2, it changes a harmless label instead.
func (c *company) relabel() {
	if c.busy["db2"] {
		rack := c.newName("r")
		c.revise(c.otherSteward(""), "host label db2 rack=%s", rack)
		c.racks = map[string]string{"db2": rack}
		return
	}
	host := c.hosts[c.pick("db2")]
	tier := map[string]string{"prod": "test", "test": "prod"}[host.tier]
	if tier == "test" { // no role then covers root on db2, so root's own keys work again, which raises an alert
		c.expectAlerts("policy_change")
	}
	c.revise(c.otherSteward(""), "host label db2 tier=%s", tier)
	host.tier = tier
	c.checkHostList()
}

func (c *company) addHost(name, tier string) { c.addMachine(c.newMachine(name, tier)) }

func (c *company) addMachine(h *companyHost) {
	add := func() error {
		added := c.operate("host add %s --label tier=%s --address %s", h.name, h.tier, h.address)
		return c.enrol(h, joinCode.FindString(added.stdout))
	}
	err := add()
	if err != nil && c.otherKind() == "handover" && lostRole.MatchString(err.Error()) {
		c.yieldAfter(outcome{stderr: err.Error()})
		err = add()
	}
	if err != nil {
		c.fail("a host cannot enrol", err)
	}
}

// retire removes a host while it is connected.
func (c *company) retire(h *companyHost) {
	h.switchOn()
	c.awaitReports(h)
	const command = "host remove %s --why retired"
	if c.endRevision != nil && c.successor != "" {
		operator := c.as(c.operator)
		o := operator.try(command, h.name)
		if strings.Contains(o.stderr, "pim-ssh request operator") {
			operator.followHint(o, new(1))
			o = operator.try(command, h.name)
		}
		if !strings.Contains(o.stderr, "wait for that revision") {
			c.fail("an operator who is being replaced can change hosts", o)
		}
		c.markReached("a host waits for the new operator")
		c.endRevision()
		c.handOverTo(c.successor)
		c.awaitReports(h)
	}
	since := timestamp(c.now().Add(-rounding))
	c.operate(command, h.name)
	h.stop()
	h.removed = c.now()
	delete(c.hosts, h.name)

	// A host whose broker has just stopped is silent at its removal, so its last reports may be missing.
	if other := c.otherKind(); other == "reboot" || other == "broker" {
		removal := c.as("frank").do("audit list --json --host %s --since %s", h.name, since)
		if strings.Contains(removal.stdout, `"silent":true`) {
			c.markReached("a host is silent at its removal")
			c.history.losses = append(c.history.losses, loss{period{h.removed, h.removed}, h})
		}
	}
}

func (c *company) reinstall() {
	names := []string{"db1", "db2"}
	if c.otherKind() == "relabel" { // that step needs db2
		names = names[:1]
	}
	old := c.hosts[c.pick(names...)]
	c.retire(old)
	c.addHost(old.name, old.tier)
}

// scaleOut starts one more machine in the pool, with a current join code.
func (c *company) scaleOut() {
	const command = "host add --pool web --network 127.0.0.0/8 --label tier=prod"
	dave := c.as("dave")
	code := joinCode.FindString(c.revise(dave, command).stdout)
	if code == "" {
		code = joinCode.FindString(dave.do(command).stdout)
	}
	if code == "" { // a concurrent step has proposed the same revision, which is not yet in force
		c.markReached("a pool's code waits for another step's revision")
		c.pause(stepYields)
		code = joinCode.FindString(dave.do(command).stdout)
	}
	if err := c.install(c.newName("web-"), "prod", code); err != nil {
		c.fail("a pool's host cannot enrol", err)
	}
}

// switchOff stops a host until a step needs it, or until the next review.
func (c *company) switchOff() {
	host := c.hosts[c.pick(c.hostNames()...)]
	c.trace("# %s is switched off", host.name)
	host.stop()
}

// replaceBroker replaces a broker using pim-brokerd init and join. It leaves out the notification credential on purpose,
// so that doctor has to point it out.
func (c *company) replaceBroker() {
	old := c.brokers[c.pick("b1", "b2", "b3")]
	operator := c.as(c.operator)
	operator.do("cluster remove %s", old.name)
	delete(c.brokers, old.name)
	c.checkCluster()
	old.stop()
	b := c.newBroker(old.name)
	entry := regexp.MustCompile(b.name + `: \{.*\n`).FindString(b.do("init --name %s --address %s --dir data", b.name, b.address))
	c.editPolicy(`(?m)^  "?`+b.name+`"?:.*\n(    .*\n)*`, "  "+entry) // an exported file quotes the name
	delete(c.brokers, b.name)
	c.revise(operator, "policy propose")
	c.brokers[b.name] = b
	operator.do("policy chain --out %s/chain", b.dir)
	add := regexp.MustCompile(`cluster add \w+ --disk \w+`).FindString(b.do("join chain --dir data"))
	b.start()
	operator.do("%s", add)
	c.checkCluster()
	c.pause(stepYields) // doctor would report what the other step has not finished
	c.followDoctor()
}

// reboot restarts every broker in turn, as after a kernel update, and tests the notifications after each.
func (c *company) reboot() {
	for _, name := range slices.Sorted(maps.Keys(c.brokers)) {
		c.unlocked(c.brokers[name].stop)
		c.brokers[name].start()
		c.checkCluster()
		c.operate("alerts notify test")
	}
}

// backUp runs the backup job, as pim-ssh-backup.timer does.
func (c *company) backUp() {
	c.backedUpAt = c.now()
	job := c.as("pim-ssh-backup")
	before := c.now()
	earlier := job.commands
	job.do("cluster backup backups --job --to %s", c.backupTo)
	c.history.addBackup(period{before, c.now()}, job.commands-earlier)
}

// restore restores the last backup, which loses everything that happened since. In half of the cases it takes a fresh
// backup first, so that only about an hour of activity is lost.
func (c *company) restore() {
	if c.choices.IntN(2) == 0 {
		c.backUp()
		c.advanceClocks(time.Hour)
		c.getOperatorRole()
		c.checkAccessWorks()
		c.advanceClocks(10 * time.Minute)
	}
	c.restoreFrom("backups", c.backedUpAt)
}

// restoreFrom restores the brokers as the runbook describes, and then redoes the blocks and enrolments that were lost.
func (c *company) restoreFrom(arguments string, lostSince time.Time) {
	c.expectAlerts("cluster_change reports_missing host_finding")
	operator := c.as(c.operator)
	c.isRestoring = true
	for _, b := range c.brokers {
		b.stop()
	}
	c.bestInformed.do("policy chain --out CHAINFILE")
	isOnAHost := slices.ContainsFunc(c.onlineHosts(), func(h *companyHost) bool {
		return h.ledger.Snapshot().Chain.Ref().Hash.String() == c.newestRevision
	})
	if c.hasDelay || !isOnAHost { // the manual tells the operator to fetch the newest policy in these cases
		operator.do("login --no-sso CHAINFILE")
	}
	epoch := filepath.Join(c.dir, c.newName("epoch"))
	signed := operator.do(`cluster restore %s --identity ../backup.key --custodian c1 --custodian c2 --why "disks lost" --out %s`,
		arguments, epoch)
	c.advanceClocks(time.Second) // a request must be newer than the restore
	for _, b := range c.brokers {
		b.do("quarantine --dir data")
		b.do("restore %s --dir data", epoch)
		b.start()
	}
	c.checkCluster()
	if isOnAHost {
		c.awaitOutput("policy log --json", c.newestRevision)
	}
	for _, lost := range regexp.MustCompile(`lacks this block: pim-ssh (.*)`).FindAllStringSubmatch(signed.messages(), -1) {
		c.markReached("a restore names a lost block")
		c.repeatBlock(lost[1])
	}
	for _, name := range c.hostNames() {
		h := c.hosts[name]
		if h.pool == nil && h.installed.After(c.backedUpAt) {
			c.markReached("a restore forgets a host")
			h.stop()
			isInBackup := func(old *companyHost) bool {
				return old.name == name && old.installed.Before(c.backedUpAt) && old.removed.After(c.backedUpAt)
			}
			if slices.ContainsFunc(c.history.machines, isInBackup) { // the host's log gives this advice
				c.markReached("a restore brings back a replaced host")
				c.operate("host remove %s --why replaced", name)
			}
			c.addHost(name, h.tier)
			h.removed = c.now()
		}
	}
	c.checkHostList()
	c.isRestoring = false
	c.auditLoss(nil, lostSince)
	c.backUp()
}

// auditLoss adds a possible loss of data to the history: on a host, or on the brokers if machine is nil. A day later, the
// auditor queries that period.
func (c *company) auditLoss(machine *companyHost, since time.Time) {
	c.history.losses = append(c.history.losses, loss{period{since, c.now()}, machine})
	c.advanceClocks(day)
	c.awaitDailyReports(c.now())
	c.askAboutIncident(since)
}
