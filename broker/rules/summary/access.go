package summary

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// The values of Access.Kind, apart from those for break-glass sessions.
const (
	ByGrant   = "grant"
	Ungranted = "request" // a request that has not become a grant; its State is a broker.RequestState
)

// The values of Access.State for a break-glass session. For a grant, State is a broker.Phase.
const (
	BreakglassOpen = "open" // the host has reported no end
	BreakglassLeft = "left"
)

// Access is one grant or break-glass session, with the activity that hosts reported for it, or one request that was not
// granted. Its JSON is a released format.
type Access struct {
	ID         string               `json:"id"`   // g-…, r-… or e-N@HOST
	Kind       string               `json:"kind"` // ByGrant, Ungranted, or a result of BreakglassKind
	Person     statement.Person     `json:"person"`
	Custodians []statement.Person   `json:"custodians,omitempty"` // the first custodian is also in the Person field
	SignIn     *SignIn              `json:"sign_in,omitzero"`     // the requester's SSO identity
	Role       statement.RoleName   `json:"role"`
	Hosts      []statement.HostName `json:"hosts"`
	Labels     map[string]string    `json:"labels,omitempty"`
	Accounts   []statement.Account  `json:"accounts"`       // accounts that may be logged in to
	SudoAs     []statement.Account  `json:"sudo_as"`        // accounts as which sudo may run commands
	From       statement.Time       `json:"from,omitzero"`  // zero for a request that was not granted
	Until      statement.Time       `json:"until,omitzero"` // when the grant is due to expire; zero for a break-glass session
	Reason     string               `json:"reason"`
	Ticket     string               `json:"ticket"`
	Approvers  []statement.Person   `json:"approvers"`
	Extends    broker.GrantID       `json:"extends,omitzero"`
	Drill      string               `json:"drill,omitzero"` // for a break-glass session that was only a drill: who announced it, and when

	// Command is set if the grant is for one command, and comes from the signed request. It is not a sudo run, so
	// SudoRuns and Commands leave it out.
	Command        string         `json:"command,omitzero"`
	Input          string         `json:"input,omitzero"`
	CommandStarted statement.Time `json:"command_started,omitzero"` // by the host's clock
	ExitStatus     *int           `json:"exit_status,omitzero"`     // see ExitOf

	State      string           `json:"state"`
	EndedAt    statement.Time   `json:"ended_at,omitzero"`
	EndedBy    statement.Person `json:"ended_by,omitzero"`
	EndedWhy   string           `json:"ended_why,omitzero"`
	ReviewedBy statement.Person `json:"reviewed_by,omitzero"`
	Review     string           `json:"review,omitzero"`

	Logins     int       `json:"logins"`
	SudoRuns   int       `json:"sudo_runs"`
	Refusals   int       `json:"refusals"`
	Recordings int       `json:"recordings"`            // recordings with at least one chunk
	Incomplete int       `json:"incomplete_recordings"` // recordings that are missing, cut off or have gaps
	Commands   []Command `json:"commands"`
	// Residue summarises the changes that hosts found after the grant, such as a new sudo rule, with one line per
	// report. A report is left out if its host says that this grant cannot have made the changes.
	Residue []string `json:"residue"`
	// Unchecked counts the inconclusive scans after the grant: the host found no changes, but could not check
	// everything.
	Unchecked int `json:"residue_unchecked"`
	// WorkLeft lists the hosts that said at the end that work may continue there, for example in a container.
	WorkLeft []statement.HostName `json:"work_left,omitempty"`

	// Outside counts the logins and sudo runs from before or after the query's period, which the other counts leave out.
	Outside int `json:"uses_outside_period,omitzero"`

	// SummedReports and SummedRuns count the activity that hosts reported only as totals, after using up their daily
	// budget. Logins and SudoRuns include that activity, but Commands does not.
	SummedReports int `json:"summed_reports,omitzero"`
	SummedRuns    int `json:"summed_runs,omitzero"`

	// Logged is when the last use reached the audit log. It is set only if the access is listed for that time, because
	// the log contradicts its host's clock.
	Logged statement.Time `json:"logged,omitzero"`

	RequestedAt statement.Time `json:"requested_at,omitzero"` // the time that the requester signed
	MFA         MFA            `json:"mfa,omitzero"`          // the requester's; unknown for a break-glass session
	Approvals   []Approval     `json:"approvals,omitempty"`   // a user whose approval expired may have several

	Events []uint64 `json:"events"` // indexes of the audit log events that this was built from

	IsUnapproved bool `json:"-"` // the grant needed no approval
	IsEmergency  bool `json:"-"` // its role was an emergency role when it was requested

	starts       int            // how often the host started the grant's one command
	requested    uint64         // the policy revision under which the request was signed
	firstUsed    statement.Time // first session or command, by the host's clock; zero if there was none
	lastUsed     statement.Time // last activity, by the host's clock; may be after a revocation
	lastStart    statement.Time // last start of a session or command, by the host's clock
	recorded     recorded
	changes      []string
	firstMessage statement.Hash // the hash of the request, or of the host's HostEntered report

	firstLoggedAt statement.Time      // when the first event was logged
	closedAs      broker.RequestState // set if the request was denied or withdrawn, or has expired
	closedBy      *Event

	isLostInRestore bool // a restore revoked the grant, because its backup did not show how the grant ended

	// When the first and the last report of a use were logged, by the brokers' clock, and on which hosts one was logged
	// long after its date.
	firstLogged, lastLogged statement.Time
	lateHosts               []statement.HostName
	lateUses                []lateUse

	givesRoot bool                // the holder could become root, and so any other account
	inGroups  statement.Account   // the holder's own account, if the grant adds it to Unix groups
	usedAs    []statement.Account // the accounts in the hosts' reports of sessions and commands

	refused map[statement.HostName]statement.Time // when each agent last refused sudo; see addRefusal
}

// Command is one run of sudo.
type Command struct {
	At      statement.Time     `json:"at"` // by the host's clock
	Host    statement.HostName `json:"host"`
	Account statement.Account  `json:"account"` // the account that the command ran as
	Line    string             `json:"command"`
}

// People returns the grant's holder, or the custodians of a break-glass session. It is empty for a console login, whose
// user is unknown.
func (a *Access) People() []statement.Person {
	return Event{Person: a.Person, Custodians: a.Custodians}.About()
}

// HasAccount reports whether a grant names an account, adds it to Unix groups, or was used as that account. Like sudo,
// it ignores case.
func (a *Access) HasAccount(account statement.Account) bool {
	isSame := func(other statement.Account) bool { return other.Folded() == account.Folded() }
	return isSame(a.inGroups) || slices.ContainsFunc(slices.Concat(a.Accounts, a.SudoAs, a.usedAs), isSame)
}

// ReachesEveryAccount reports whether the access gave full root, as every break-glass or console session does.
func (a *Access) ReachesEveryAccount() bool {
	return a.givesRoot || (a.Kind != ByGrant && a.Kind != Ungranted)
}

// Scope returns the names of the hosts that the access covers or, if it names none, its labels, such as tier=web.
func (a *Access) Scope() []string { return Scope(a.Hosts, a.Labels) }

// Where is like Scope, but for display, and is never empty.
func (a *Access) Where() []string { return Where(a.Hosts, a.Labels) }

// CommandLines returns each command once, in the order in which they were reported.
func (a *Access) CommandLines() []string {
	var lines []string
	seen := map[string]bool{}
	for _, c := range a.Commands {
		if !seen[c.Line] {
			seen[c.Line] = true
			lines = append(lines, c.Line)
		}
	}
	return lines
}

// Ran formats the first few commands on one line, as in "(1) ls (2) id". A single command gets no number.
//
// Numbers are used because a separator such as ";" would look like part of a command. An argument cannot imitate a
// number, since text.CommandLine quotes any word with a parenthesis.
func (a *Access) Ran() string {
	lines := a.CommandLines()
	if len(lines) > 1 {
		for i, line := range lines {
			lines[i] = "(" + strconv.Itoa(i+1) + ") " + line
		}
	}
	return Some(lines, " ")
}

// Done summarises the reported activity, as in "2 logins, 1 sudo run".
func (a *Access) Done() string {
	if a.Kind == Ungranted {
		return "not granted"
	}

	var parts []string
	add := func(n int, one, many string) {
		if n > 0 {
			parts = append(parts, count(n, one, many))
		}
	}

	if a.Command != "" {
		parts = append(parts, "one command"+WithInput(a.Input)+" ("+a.Result()+")")
	}
	if a.starts > 1 {
		parts = append(parts, "started "+strconv.Itoa(a.starts)+" times")
	}
	if a.Command == "" || a.Logins > a.starts { // a command's own login goes without saying
		add(a.Logins, "login", "logins")
	}
	add(a.SudoRuns, "sudo run", "sudo runs")
	add(a.Outside, "use outside the period", "uses outside the period")
	// A host over its daily report limit sends only totals, and the final ones arrive minutes later. Say "possibly
	// more", because the counts may still grow.
	if a.SummedReports > 0 {
		parts = append(parts, "possibly more: "+count(a.SummedReports, "report", "reports")+" with "+
			count(a.SummedRuns, "sudo run", "sudo runs")+" were only counted, not itemised")
	}
	// A grant can be used after its revocation if the host was offline and had not heard of it yet.
	if a.State == string(broker.PhaseRevoked) && a.lastStart > a.EndedAt {
		parts = append(parts, "still used "+a.lastStart.Std().Sub(a.EndedAt.Std()).String()+" after the revocation (by the host's clock)")
	}
	if a.Logged != 0 {
		parts = append(parts, "logged at "+a.Logged.String()+" (the host's clock may have been wrong)")
	}
	add(a.Refusals, "refusal", "refusals")
	add(a.Recordings, "recording", "recordings")
	add(a.Incomplete, "session not fully recorded", "sessions not fully recorded")
	add(len(a.Residue), "report of changes left behind", "reports of changes left behind")
	add(a.Unchecked, "incomplete check for changes left behind", "incomplete checks for changes left behind")
	if len(a.WorkLeft) > 0 {
		parts = append(parts, "work may continue unrecorded on "+Some(a.WorkLeft, ","))
	}
	// Mention the grant that this one extends. Hosts keep reporting a session under the grant in which it began, so
	// such sessions are not counted here.
	if a.Extends != "" {
		parts = append(parts, "extends "+string(a.Extends)+" (sessions that continued from that grant are counted there)")
	}
	return cmp.Or(strings.Join(parts, ", "), "nothing reported")
}

// Ending describes how the access ended, by whom, when and why.
func (a *Access) Ending() string {
	text := a.State
	if a.State == BreakglassOpen {
		text = "no end reported"
	}
	if a.EndedBy != "" && (a.EndedBy != a.Person || a.State != string(broker.PhaseReturned)) {
		text += " by " + string(a.EndedBy)
	}
	if a.isLostInRestore { // the restore's time is only when it was signed
		text += " between the backup and the end of the restore"
	} else if a.EndedAt != 0 && a.EndedAt != a.Until && a.Kind != ByGap {
		text += " at " + a.EndedAt.String()
	}
	if a.EndedAt != 0 && a.EndedAt < a.From {
		text += ", before it began"
	}
	if a.EndedWhy != "" {
		text += ": " + a.EndedWhy
	}
	return text
}

// Accesses aggregates rows into one Access for each grant or break-glass session.
type Accesses struct {
	NoCommands bool // leave Access.Commands empty
	Ungranted  bool // also list the requests that never became grants
	// CountsHost chooses the hosts whose reports are counted. If it is nil, all are.
	CountsHost func(statement.HostName) bool

	q    Question
	all  []*Access
	byID map[string]*Access // keyed by request ID or break-glass session ID
}

// NewAccesses returns an empty Accesses. It counts only the logins, sudo runs and refusals in q's period, and on q's host.
func NewAccesses(q Question) *Accesses { return &Accesses{q: q, byID: map[string]*Access{}} }

// Add adds the next event, together with its row from Follower.Row.
func (s *Accesses) Add(ev event.Event, row Event) {
	id := cmp.Or(string(row.Request), row.Entry)
	begins := row.BeginsThread()
	firstMessage := statement.Hash{}
	// This message starts a request or a break-glass session, unless we have already seen the very same message.
	if proof, _ := event.ProofOf(ev); begins {
		firstMessage = proof.Hash()
		begins = s.byID[id] == nil || s.byID[id].firstMessage != firstMessage
	}

	if begins && s.q.HasThread(id) && s.q.hasRoleAndOneOf(row.Role, row.About()) {
		s.byID[id] = &Access{ID: id, Person: row.Person, Custodians: row.Custodians, SignIn: row.SignIn, Role: row.Role,
			Hosts: row.Hosts, Labels: row.Labels, Reason: row.Why, Ticket: row.Ticket, Command: row.Command, Input: row.Input,
			firstMessage: firstMessage, requested: row.requested, firstLoggedAt: row.At}
		s.all = append(s.all, s.byID[id])
	} else if begins {
		// The new access does not match the query. Forget any earlier one with the same ID, so that it is not credited
		// with the new one's events. IDs can repeat, because a reinstalled host reuses break-glass session IDs.
		delete(s.byID, id)
	}

	a := s.byID[id]
	if a == nil || (row.report != nil && s.q.Host != "" && row.Hosts[0] != s.q.Host) {
		return
	}
	a.Events = append(a.Events, row.Index)
	switch e := ev.(type) {
	case *event.RequestFiled:
		a.RequestedAt = row.signed.Created
		a.MFA = MFAOf(e, row)
		a.IsEmergency = row.policy().Roles[row.Role].Emergency
		if s.Ungranted {
			a.setRights(requestedRights(row))
		}
	case *event.RequestWithdrawn:
		a.closeRequest(broker.StateWithdrawn, row)
	case *event.RequestExpired:
		a.closeRequest(broker.StateExpired, row)
	case *event.DecisionFiled:
		if e.Verdict != statement.Approve {
			a.closeRequest(broker.StateDenied, row)
			break
		}
		a.Approvals = append(a.Approvals, Approval{e.Person, row.signed.Created, MFAOf(e, row)})
		a.Approvers = lists.AppendNew(a.Approvers, e.Person)
	case *event.GrantOpened:
		g := e.Grant
		a.ID = string(g.ID)
		a.Kind = ByGrant
		a.Hosts = g.Hosts
		a.Labels = g.Labels
		a.From = g.From
		a.Until = g.Until
		a.Extends = g.Extends
		a.IsUnapproved = g.Alarm
		a.recorded.expect(g)
		a.setRights(g.Scope)
	case *event.GrantReturned:
		a.endEarly(broker.PhaseReturned, row)
	case *event.GrantRevoked:
		a.endEarly(broker.PhaseRevoked, row)
		a.isLostInRestore = e.Why.Code == "restored"
	case *event.GrantLapsed:
		a.State = string(broker.PhaseLapsed)
		a.EndedAt = a.Until
	case *event.GrantReviewed, *event.EntryReviewed:
		a.ReviewedBy = statement.Person(row.Actor)
		a.Review = row.Why
	case *event.HostReported:
		if s.CountsHost != nil && !s.CountsHost(e.Host) {
			break
		}
		for _, r := range row.report.Each() {
			a.addReport(s.q, row, r)
		}
		if s.NoCommands {
			a.Commands = nil
		}
	}
}

func (a *Access) setRights(g broker.Scope) {
	a.Accounts = g.Logins()
	a.givesRoot = lint.GivesRoot(policy.Role{Accounts: g.Accounts, Sudo: g.Sudo, Groups: g.Groups})
	a.inGroups = ""
	if len(g.Groups) > 0 {
		a.inGroups = g.Account
	}
	a.SudoAs = nil
	for _, rule := range g.Sudo {
		a.SudoAs = lists.AppendNew(a.SudoAs, rule.As)
	}
}

func (a *Access) endEarly(how broker.Phase, row Event) {
	a.State = string(how)
	a.EndedAt = row.At
	a.EndedBy = statement.Person(row.Actor)
	a.EndedWhy = row.Why
}

// Answer returns the grants and break-glass sessions that match the query, sorted by start time. The Follower must have
// read the same events that were passed to s.Add.
func (s *Accesses) Answer(f *Follower, now statement.Time) []*Access {
	var found []*Access
	for _, a := range s.all {
		if a.Kind == "" && s.Ungranted {
			a.markUngranted()
		}
		first, last := a.span()
		// A scheduled grant that was cancelled in the period, but would have begun after it, was never open in it.
		isLater := a.Kind == ByGrant && !s.Ungranted && a.firstUsed == 0 && !s.q.Overlaps(a.From, math.MaxInt64)
		if a.Kind == "" || isLater || !s.q.Overlaps(first, last) || !s.isOnHost(f, a) {
			continue
		}

		if a.State == "" {
			a.State = string(broker.Scope{From: a.From, Until: a.Until}.WindowPhase(now))
			if now >= a.Until {
				a.EndedAt = a.Until
			}
		}
		a.Recordings, a.Incomplete = a.recorded.count(a.EndedAt != 0)
		found = append(found, a)
	}

	slices.SortStableFunc(found, func(a, b *Access) int {
		return cmp.Compare(cmp.Or(a.From, a.firstLoggedAt), cmp.Or(b.From, b.firstLoggedAt))
	})
	return found
}

// EndedEarly returns the grants that were revoked or returned before the query's period, but would otherwise have
// matched. They may still have been usable in that period, because a host that has not heard of the early end accepts a
// grant until it expires.
func (s *Accesses) EndedEarly(f *Follower) (found []*Access) {
	for _, a := range s.all {
		if a.Kind == ByGrant && !s.q.Overlaps(a.span()) && s.q.Overlaps(a.From, a.Until-1) && s.isOnHost(f, a) {
			found = append(found, a)
		}
	}
	return found
}

// span returns the first and last second of the access. For a grant that ended before it began, both are the time at
// which it ended. For a request that was not granted, both are the time at which it was logged.
func (a *Access) span() (first, last statement.Time) {
	if a.Kind == Ungranted {
		return a.firstLoggedAt, a.firstLoggedAt
	}
	end := cmp.Or(a.EndedAt, a.Until, math.MaxInt64)
	first = min(a.From, end, cmp.Or(a.firstUsed, end), cmp.Or(a.firstLogged, end))
	return first, max(first, end-1, a.lastUsed)
}

func (s *Accesses) isOnHost(f *Follower, a *Access) bool {
	if s.q.Host == "" || len(a.Hosts) > 0 {
		return s.q.Host == "" || slices.Contains(a.Hosts, s.q.Host)
	}

	first, last := a.span()
	// If the grant ended early, include the second in which it ended, because it was valid for part of that second.
	if a.EndedAt < a.Until {
		last = max(last, a.EndedAt)
	}
	if s.q.Until != 0 {
		last = min(last, s.q.Until-1)
	}

	wasUsed := a.lastUsed != 0 && cmp.Or(a.firstUsed, a.lastUsed) < cmp.Or(s.q.Until, math.MaxInt64)
	selects := f.Selector(a, first, last)
	return wasUsed || selects(s.q.Host)
}
