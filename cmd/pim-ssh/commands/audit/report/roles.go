package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// roleCounts tracks who was eligible for a role during the period, and who was granted it.
type roleCounts struct {
	Name                     statement.RoleName
	Grants, Approved, Denied int
	Hours                    [24]int
	// Rules has a description of each version of the role in the period: the access that it gave, and the approvals
	// that it required.
	Rules                  []string
	Eligible, CouldApprove tenures

	givesRoot bool
	lastRule  string
	since     statement.Time // the start of the period, or when the role was added
	uses      map[statement.Person]*use
	waits     []statement.Seconds
}

// tenures says when each user, directory group or workload identity first and last had a right in the period.
type tenures map[statement.Person]interval

type interval struct{ from, until statement.Time }

func (t tenures) add(users []statement.Person, from, until statement.Time) {
	for _, user := range users {
		t[user] = interval{min(cmp.Or(t[user].from, from), from), max(t[user].until, until)}
	}
}

// use is one user's use of one role.
type use struct {
	User                    statement.Person
	Role                    statement.RoleName
	Grants, Unapproved, Ran int
	Approvers               []statement.Person
}

func (p *period) role(name statement.RoleName) *roleCounts {
	if p.roles[name] == nil {
		p.roles[name] = &roleCounts{Name: name, Eligible: tenures{}, CouldApprove: tenures{}, uses: map[statement.Person]*use{}}
	}
	return p.roles[name]
}

func (p *period) useOf(user statement.Person, role statement.RoleName) *use {
	u := lists.GetOrAdd(p.role(role).uses, user)
	u.User = user
	u.Role = role
	return u
}

// noteEligible notes who was eligible for each role while the policy revision doc was in effect. It considers only the
// time between the start of the report's period and the "until" argument.
func (p *period) noteEligible(doc *policy.Document, until statement.Time) {
	since := max(p.since, p.adopted)
	for name, role := range doc.Roles {
		if !p.Scope.hasRole(role) {
			continue
		}
		r := p.role(name)
		r.since = cmp.Or(r.since, since)
		r.givesRoot = r.givesRoot || lint.GivesRoot(role)
		if rule := describeRole(role); rule != r.lastRule {
			r.lastRule = rule
			if p.adopted != 0 {
				rule = "From " + date(p.adopted) + ": " + rule
			}
			r.Rules = append(r.Rules, rule)
		}
		r.CouldApprove.add(doc.Members(role.ApproverNames()), since, until)

		all := slices.Concat(role.Dated, role.Active)
		for _, who := range role.Eligible {
			all = append(all, policy.Eligibility{Who: who})
		}
		for _, e := range all {
			end := cmp.Or(e.Until, broker.Never)
			if e.From > until || end <= since {
				continue
			}
			users := doc.Members([]policy.Name{e.Who})
			if doc.IssuerOf(e.Who) != "" {
				users = []statement.Person{statement.Person(e.Who)}
				p.ByProvider = lists.AppendNew(p.ByProvider, users...)
			}
			r.Eligible.add(users, max(since, e.From), min(end, until))
		}
	}
}

func describeRole(role policy.Role) string {
	var quorum []string
	for _, part := range role.Quorum() {
		quorum = append(quorum, fmt.Sprintf("%d of %s", part.Count, summary.Some(part.From, ", ")))
	}
	approval := cmp.Or(strings.Join(quorum, " and "), "none")
	for _, fallback := range role.Fallback {
		approval += fmt.Sprintf("; after %s also %s", fallback.After.Text(), summary.Some(fallback.From, ", "))
	}
	if role.Emergency {
		approval += " (emergency role, reviewed afterwards)"
	}
	for _, e := range role.Active {
		approval += "; approved in advance, and without MFA, for " + string(e.Who)
	}

	hosts := cmp.Or(policyfile.ShortSelector(role.Hosts), summary.AdminScope)
	for _, e := range role.Dated {
		approval += ". Limited eligibility: " + e.String()
	}
	return fmt.Sprintf("Gives %s on %s for up to %s. Approval: %s. %s", requestview.WhatText(role), hosts, role.Longest.Text(),
		approval, describeControls(role))
}

func describeControls(role policy.Role) string {
	request := summary.RequiredMFA(role.Factors.Ask).String()
	if role.NeedsTouch() && role.Factors.Ask == policy.NoFactor {
		request = summary.RequiredMFA(policy.SecurityKeyTouch).String() + ", except for workload identities"
	}
	controls := "MFA to request: " + request
	if !role.NeedsNoApproval() {
		controls += "; to approve: " + summary.RequiredMFA(role.Factors.Approve).String()
	}
	if role.Ticket != "" {
		controls += ". Needs a ticket"
	}
	return controls + map[policy.Record]string{
		policy.RecordNone:     ". Not recorded.",
		policy.RecordOn:       ". Recorded.",
		policy.RecordRequired: ". Recorded, and refused if that fails.",
	}[role.Record]
}

func (p *period) followRevisions(ev event.Event) {
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		p.revision = e.Revision
	case *event.RequestFiled:
		p.revision = max(p.revision, summary.Body[statement.Request](e.Proof).Policy.Revision)
	}
}

// countGrant counts a grant that was open in the period, even if it began earlier.
func (p *period) countGrant(a *summary.Access) {
	role := p.role(a.Role)
	role.Grants++
	role.Hours[a.From.Std().Hour()]++
	u := p.useOf(a.Person, a.Role)
	u.Grants++
	u.Ran += a.SudoRuns
	p.Ran += a.SudoRuns
	u.Approvers = lists.AppendNew(u.Approvers, a.Approvers...)
	if a.Command != "" {
		p.Single++
	}
	hasBegun := a.From <= p.end() && (a.EndedAt == 0 || a.EndedAt >= a.From)
	if a.ReachesEveryAccount() && (hasBegun || a.Logins+a.SudoRuns > 0) {
		p.WereRoot = lists.AppendNew(p.WereRoot, a.Person)
		if a.IsUnapproved {
			p.UnapprovedRoot = lists.AppendNew(p.UnapprovedRoot, a.Person)
		}
	}

	switch {
	case a.MFA.Method == policy.SecurityKeyTouch:
		p.TouchOnly++
	case a.MFA.Method != policy.NoFactor:
		p.WithMFA++
		if !a.MFA.Proven {
			p.UnprovenMFA++
		}
	}

	if !a.IsUnapproved {
		role.Approved++
		if n := len(a.Approvals); n > 0 {
			role.waits = append(role.waits, max(0, a.Approvals[n-1].At.Sub(a.RequestedAt)))
		}
		return
	}
	u.Unapproved++
	p.unapprovedByDay[max(0, p.dayOf(a.From))]++
	if a.IsEmergency {
		p.Emergencies++
		p.addUnapproved(a.ID, &incident{At: a.From, Who: string(a.Person), Where: cli.ShortScope(a.Hosts, a.Labels),
			What: "emergency grant of " + string(a.Role) + ": " + a.Reason})
	}
}

// countUse counts sudo runs by program, and notes when each user last opened a session or ran a sudo command.
func (p *period) countUse(row summary.Event) {
	runs := 0
	switch report := row.Report(); {
	case report.What == statement.SessionOpened, summary.IsApprovedRun(report):
	case report.What == statement.CommandRan:
		program, _, _ := strings.Cut(report.Command, " ")
		// Text in parentheses is the host's explanation of why the command is unknown, so keep all of it.
		if strings.HasPrefix(program, "(") {
			program = report.Command
		}
		p.commands[program+" as "+string(report.Account)]++
		runs = 1
	case report.What == statement.ReportsSummed && row.CommandAs == "":
		runs = cmp.Or(report.Sum, &statement.Sum{}).Runs
		p.Summed += runs
	default:
		return
	}

	if row.Role == "" { // it is in no grant's row
		p.Ran += runs
		return
	}
	// Update the time of the user's last activity. Skip a report that only gives a total number of sudo runs, because
	// its time is later than the runs themselves.
	if row.Report().What != statement.ReportsSummed {
		p.lastUsed[row.Person] = max(p.lastUsed[row.Person], row.When())
	}
}

// Unapproved returns how many grants nobody approved.
func (r *roleCounts) Unapproved() int { return r.Grants - r.Approved }

// Users returns who was granted the role, those with the most grants first.
func (r *roleCounts) Users() []statement.Person {
	users := slices.SortedFunc(maps.Keys(r.uses), func(a, b statement.Person) int {
		return cmp.Or(r.uses[b].Grants-r.uses[a].Grants, cmp.Compare(a, b))
	})
	return slices.DeleteFunc(users, func(user statement.Person) bool { return r.uses[user].Grants == 0 })
}

// UnapprovedUsers returns the users who were granted the role without approval.
func (r *roleCounts) UnapprovedUsers() []statement.Person {
	return slices.DeleteFunc(r.Users(), func(user statement.Person) bool { return r.uses[user].Unapproved == 0 })
}

// Approvers returns who approved a grant of the role.
func (r *roleCounts) Approvers() (all []statement.Person) {
	for _, u := range r.uses {
		all = append(all, u.Approvers...)
	}
	return lists.SortedSet(all)
}
