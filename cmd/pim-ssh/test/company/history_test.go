//go:build root && slow

package company

import (
	"encoding/json/v2"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/storage"
)

// history is the test's own account of what happened, against which audit answers are checked. Nothing in it comes from
// the audit log.
type history struct {
	accesses []*realAccess
	blocks   []realBlock
	machines []*companyHost // including removed hosts
	losses   []loss
	eligible map[string][]period // when each listed user could request a role
}

type period struct{ since, until time.Time }

var forever = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// rounding is the tolerance for comparing times, because the audit log stores whole seconds.
const rounding = 2 * time.Second

func (p period) overlaps(other period) bool {
	return p.since.Before(other.until) && other.since.Before(p.until)
}

func (p period) contains(other period) bool {
	return !other.since.Before(p.since) && !other.until.After(p.until)
}

func (p period) widened(by time.Duration) period { return period{p.since.Add(-by), p.until.Add(by)} }

func (p period) String() string { return timestamp(p.since) + " to " + timestamp(p.until) }

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// realAccess is a grant or console session that really happened. Commands take time, so each of its times is known only
// as a period.
type realAccess struct {
	id, user, role, approver string // a console session has only an id; a backup job's grant has no id
	granted, began, ended    period
	hosts                    []string // the hosts that it is known to have covered
	isByLabel                bool
	isUncertain              bool     // its command was interrupted, so it may not exist
	logins                   []string // the host of each login
	related                  string   // the grant that it extends, or that extends it
	command                  string   // set if the grant is for this one command
	exitStatus               *int     // that command's exit status, if the host knows it
}

type realBlock struct {
	user, by string // empty if the command was interrupted or repeated, and so may have had no effect
	at       period
}

// loss is a period whose reports or audit events may have been destroyed.
type loss struct {
	period
	machine *companyHost // the host that lost reports, or nil if a restore lost events
}

// longestGrant is the longest window that anyone in the company requests.
const longestGrant = 4 * time.Hour

func grantID(request string) string { return "g-" + request[2:] }

func (h *history) find(id string) *realAccess {
	at := slices.IndexFunc(h.accesses, func(a *realAccess) bool { return a.id == id })
	if at < 0 {
		return nil
	}
	return h.accesses[at]
}

// approve has a steward approve a pending request, and adds the grant to the history.
func (c *company) approve(steward *computer, request *process, id, role string) *realAccess {
	before := c.now()
	steward.do("approve %s", id)
	request.succeed()
	return c.noteGrant(id, request.pc.owner, role, steward, before)
}

func (c *company) noteGrant(id, user, role string, steward *computer, before time.Time) *realAccess {
	if user == "zoe" {
		user = "zoe@corp"
	}
	granted := period{before, c.now()}
	a := &realAccess{id: grantID(id), user: user, role: role, approver: steward.owner, granted: granted, began: granted,
		ended: period{before, c.now().Add(longestGrant)}}
	c.history.accesses = append(c.history.accesses, a)
	return a
}

// addBackup adds one grant for each attempt of the backup job, which requests its own role. Only the last attempt
// succeeded.
func (h *history) addBackup(at period, runs int) {
	for run := range runs {
		a := &realAccess{user: policy.BackupJob, role: policy.BackupJob, granted: at, began: at, ended: at, isUncertain: run < runs-1}
		if a.isUncertain {
			a.ended.until = at.until.Add(12 * time.Hour)
		}
		h.accesses = append(h.accesses, a)
	}
}

func (c *company) noteEnded(request string) {
	if a := c.history.find(grantID(request)); a.ended.until.After(c.now()) {
		a.ended.until = c.now()
	}
}

func (c *company) block(steward *computer, user, why string) {
	before := c.now()
	earlier := steward.commands
	steward.do("block %s --why %q", user, why)
	for range steward.commands - earlier - 1 {
		c.history.blocks = append(c.history.blocks, realBlock{at: period{before, c.now()}})
	}
	c.history.blocks = append(c.history.blocks, realBlock{user, steward.owner, period{before, c.now()}})
}

// repeatBlock runs a suggested block command as the operator, to replace a block that was lost in a restore.
func (c *company) repeatBlock(hint string) {
	before := c.now()
	c.as(c.operator).do("%s", hint)
	c.history.blocks = append(c.history.blocks, realBlock{at: period{before, c.now()}})
}

func (c *company) noteEligible(user string) {
	c.history.eligible[user] = append(c.history.eligible[user], period{c.now(), forever})
}

// noteIneligible ends the user's latest period of eligibility.
func (c *company) noteIneligible(user string) {
	all := c.history.eligible[user]
	all[len(all)-1].until = c.now()
}

// If PIM_TEST_CALLER is set, this binary acts as the process that opens a session (see hosttest.NewCaller).
func init() {
	if os.Getenv("PIM_TEST_CALLER") != "" {
		hosttest.RunTests(nil)
		os.Exit(0)
	}
}

// openSession starts a session as sshd's PAM module does, and logs out.
func (c *company) openSession(a access) {
	sshd := hosttest.NewCaller(c.t, 0, 0)
	grant := c.history.find(grantID(a.id))
	grant.ended.since = c.now()
	certificate := strings.Join(strings.Fields(a.certificate)[:2], " ")
	answer := sshd.Ask(a.host.Dir+"/pam", &wire.Open{Service: "sshd", User: "root", AuthInfo: "publickey " + certificate + "\n"})
	if !answer.Allow {
		c.fail("a user with a grant gets no session", answer.Text)
	}
	grant.logins = append(grant.logins, a.host.name)

	// The agent must notice the logout before the clocks move.
	sshd.Kill()
	wake := a.host.ledger.Changed()
	wait.For(c.t, "the end of the session", func() bool {
		wake.Set()
		return len(a.host.agent.Sessions()) == 0
	})

	// The agent reports a session just after removing it. Once it has consumed another wake-up, that report is queued.
	wake.Set()
	wait.For(c.t, "the report of the session's end", func() bool { return len(wake) == 0 })
	a.host.reporter.Flush()
}

// useConsole queues reports of a console login without a grant on an offline host. If these reports are lost, the audit
// log has no other trace of the login.
func (c *company) useConsole(h *companyHost) {
	c.expectAlerts("breakglass review_overdue")
	session := c.newName("e-")
	now := c.now()
	c.trace("# root logs in at the console of %s (%s)", h.name, session)
	left := statement.Report{What: statement.HostLeft, Service: "login", Account: "root", Session: session, At: statement.TimeOf(now)}
	entered := left
	entered.What = statement.HostEntered
	entered.Items = []string{statement.ItemTTY + "tty1"}
	h.reporter.Put(entered)
	h.reporter.Put(left)
	h.reporter.Flush()
	at := period{now, now}
	h.heldSession = &realAccess{id: session + "@" + h.name, granted: at, began: at, ended: at,
		hosts: []string{h.name}, logins: []string{h.name}}
	c.history.accesses = append(c.history.accesses, h.heldSession)
}

// awaitDailyReports waits until each online host has sent the two daily reports that became due at dueAt: its readiness
// and its standing privileges. Only the second is sent in order, and so proves that no earlier report is missing.
func (c *company) awaitDailyReports(dueAt time.Time) {
	c.await("a host sends no daily report", func() error {
		for _, shown := range c.checkHostList() {
			if c.hosts[shown.Name].isOnline && shown.ReportedAt.Before(dueAt.Add(-time.Minute)) {
				return errors.New(shown.Name)
			}
		}
		return nil
	})
	for _, h := range c.onlineHosts() {
		wait.For(c.t, "the report of the standing privileges of "+h.name, func() bool {
			var last struct {
				At statement.Time `json:"at"`
			}
			saved, err := h.AgentDir().Read(storage.StandingPrivilegesFile)
			return err == nil && json.Unmarshal(saved, &last) == nil && last.At.Std().After(dueAt.Add(-time.Minute)) &&
				!h.reporter.HasWaiting()
		})
		h.reported = append(h.reported, period{dueAt, c.now()})
	}
}

// gaps returns the periods in which the audit log may be incomplete for a host, or for any host if host is "".
func (h *history) gaps(host string) (gaps []period) {
	gaps = h.restores()
	for _, m := range h.machines {
		if host != "" && host != m.name {
			continue
		}
		if !m.isOnline && m.removed.Equal(forever) {
			gaps = append(gaps, m.betweenReports(period{forever, forever}))
		}
		for _, l := range h.losses {
			if l.machine == m || (l.machine == nil && l.overlaps(period{m.installed, m.removed})) {
				gaps = append(gaps, m.betweenReports(l.period))
			}
		}
	}
	return gaps
}

// restores returns the periods whose events were lost in a restore.
func (h *history) restores() (lost []period) {
	for _, l := range h.losses {
		if l.machine == nil {
			lost = append(lost, l.period)
		}
	}
	return lost
}

// betweenReports widens a lost period to the host's daily reports before and after it, because an auditor cannot date the
// loss more exactly.
func (h *companyHost) betweenReports(lost period) period {
	gap := period{h.installed, h.removed}
	for _, daily := range h.reported {
		if daily.until.Before(lost.since) {
			gap.since = daily.since
		}
		if daily.since.After(lost.until) {
			gap.until = daily.until
			break
		}
	}
	return gap
}
