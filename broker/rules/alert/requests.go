package alert

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Request is what the rules know of a request and its grant.
type Request struct {
	Index   uint64 // the audit log index of the event that filed the request
	At      statement.Time
	Person  statement.Person
	Role    statement.RoleName
	Network string `json:",omitzero"`
	// The user has never had the role before; set even if the first_use rule is off.
	First       bool `json:",omitzero"`
	UnusualHour bool `json:",omitzero"` // set even if the unusual_hour rule is off
	// The text of an unusual_hour alert that is being held back. It is dropped if the on-call bot approves the request.
	HourAlert string               `json:",omitzero"`
	Fired     []policy.AlertRule   `json:",omitempty"`
	Approvals int                  `json:",omitzero"` // the number of approvals, not counting the on-call bot's
	Granted   bool                 `json:",omitzero"`
	Ended     statement.Time       `json:",omitzero"`
	Hosts     []statement.HostName `json:",omitempty"` // the grant's hosts; set when it opens
	Labels    map[string]string    `json:",omitempty"` // the grant's labels; set when it opens
	CommandAs statement.Account    `json:",omitzero"`  // set in a request for one command, which needs rules version 10
	Starts    int                  `json:",omitzero"`  // how often a host has started that command
}

// onCallBot is the user name of the bot that approves the requests of users who are on call. The alert rules treat this
// name specially, but it gives no rights.
const onCallBot = "pim-ssh-oncall"

func (d *Detector) isOnCallBot(approver statement.Person) bool {
	return d.Rules >= feature.OnCallBotApprovals && approver == onCallBot
}

func (r *Request) alert(id broker.RequestID) Alert {
	return Alert{Person: r.Person, Role: r.Role, Request: id, Network: r.Network, Next: "pim-ssh show " + string(id)}
}

func (d *Detector) observeFiled(e *event.RequestFiled, commandAs statement.Account) {
	r := &Request{Index: e.Index, At: e.At, Person: e.Person, Role: e.Role,
		Network: networkOf(e.Checks.Source), CommandAs: commandAs}
	d.Requests[e.Request] = r
	usual := lists.GetOrAdd(d.People, e.Person)
	about := r.alert(e.Request)
	if e.Person.FromDirectory() {
		usual.Asked = e.At
	}

	before := d.useOf(r).Grants
	if r.CommandAs == "" { // a first shell is new, however many commands came before it
		before -= d.useOf(r).Commands
	}
	r.First = before == 0 && !d.isLearning()
	if before < d.threshold(policy.FirstUse) && !d.isLearning() {
		d.raise(policy.FirstUse, about, "%s requested %s, and was granted it %d times before%s", r.Person, r.Role, before,
			d.sinceText())
	}

	from := ""
	if r.Network != "" {
		from = " from " + r.Network
	}
	if from != "" && !d.isLearning() && usual.Located >= d.threshold(policy.NewNetwork) &&
		!slices.Contains(usual.Networks, r.Network) && !d.isRoamingJob(r, usual) {
		from += ", a new network"
		raised := d.raise(policy.NewNetwork, about, "%s: %d earlier activations came from %s; this one came%s", r.Person, usual.Located,
			summary.Some(usual.Networks, ", "), from)
		d.foldRepeat(raised, r.Person, r.Network)
	}

	if d.doc.IsBackupJob(r.Person) {
		return // Skip the unusual_hour rule. The backup job can run at any hour, because its systemd timer catches up on missed runs.
	}
	hours := usual.hoursFor(r, d.threshold(policy.UnusualHour))
	r.UnusualHour = hours.total() >= d.threshold(policy.UnusualHour) && hours.near(e.At) == 0 && !d.isLearning()
	if r.UnusualHour {
		r.HourAlert = fmt.Sprintf("%s: %s; this one was on %s%s", r.Person, hours.describe(),
			e.At.Std().Format("Monday at 15:04"), from)
		mayBeOnCall := slices.ContainsFunc(d.doc.Approvers(r.Role), d.isOnCallBot)
		if !mayBeOnCall || d.doc.Roles[r.Role].OnAlert[policy.UnusualHour] != "" {
			d.raiseHourAlert(e.Request, r)
		}
	}
}

func (d *Detector) raiseHourAlert(id broker.RequestID, r *Request) {
	if r.HourAlert != "" {
		d.raise(policy.UnusualHour, r.alert(id), "%s", r.HourAlert)
		r.HourAlert = ""
	}
}

// isRoamingJob reports whether to skip the new_network alert because the requester is a workload identity that keeps
// changing networks, such as a CI job on hosted runners. The alert is never skipped if the role has an on_alert action
// for it.
func (d *Detector) isRoamingJob(r *Request, usual *baseline) bool {
	_, isJob := d.doc.Machines[r.Person]
	return d.isQuiet() && isJob && d.doc.Roles[r.Role].OnAlert[policy.NewNetwork] == "" &&
		2*len(usual.Networks) > min(usual.Located, maxNetworks)
}

func (d *Detector) observeRequest(ev event.Event, id broker.RequestID, r *Request) {
	switch e := ev.(type) {
	case *event.DecisionFiled:
		if e.Verdict == statement.Approve {
			d.observeApproval(e.Person, id, r)
		}
	case *event.GrantOpened:
		d.observeGrant(e.Grant, r)
	case *event.GrantAlerted:
		d.Acted(e.GrantAlert)
		if e.Action == policy.DemandReview {
			d.awaitReview(string(e.Grant), r.alert(id))
		}
	case *event.RequestDenied:
		r.Ended = d.Now
		usual := lists.GetOrAdd(d.People, r.Person)
		usual.Denials++
		if usual.Denials%d.threshold(policy.Denials) == 0 {
			d.raise(policy.Denials, r.alert(id), "%s: %d requests denied in a row, the last for %s by %s", r.Person,
				usual.Denials, r.Role, e.Person)
		}
	case *event.GrantReturned:
		r.Ended = d.Now
		d.observeBackup(e, r)
	case *event.RequestWithdrawn, *event.RequestExpired, *event.GrantRevoked, *event.GrantLapsed:
		r.Ended = d.Now
	}
	d.raiseHourAlert(id, r)
}

func (d *Detector) observeApproval(by statement.Person, id broker.RequestID, r *Request) {
	if d.isOnCallBot(by) {
		r.HourAlert = "" // no hour is unusual for a user who is on call
		if d.Rules >= feature.LessAlertNoise {
			lists.GetOrAdd(d.People, r.Person).Denials = 0
		}
		return
	}

	about := r.alert(id)
	about.Actors = []statement.Person{by}
	if took := d.Now.Sub(r.At); took < d.duration(policy.FastApproval) {
		d.raise(policy.FastApproval, about, "%s approved %s for %s only %d s after the request; a review is expected "+
			"to take at least %d s", by, r.Role, r.Person, took, d.duration(policy.FastApproval))
	}

	r.Approvals++
	if r.Approvals > 1 {
		return
	}

	use := d.useOf(r)
	if use.Approver != by {
		use.Approver = by
		use.InARow = 0
	}
	use.InARow++
	if use.InARow != d.threshold(policy.SamePair) {
		return
	}

	able := slices.DeleteFunc(d.doc.Approvers(r.Role), func(p statement.Person) bool { return p == r.Person || d.isOnCallBot(p) })
	if len(able) > policy.Slots(d.doc.Roles[r.Role].Quorum()) {
		d.raise(policy.SamePair, about, "%s approved the last %d requests by %s for %s, although %d users can approve them", by, use.InARow, r.Person, r.Role, len(able))
	} else if groups := policy.DirectoryGroups(d.doc.Roles[r.Role].ApproverNames()); len(groups) > 0 {
		d.raise(policy.SamePair, about, "%s approved the last %d requests by %s for %s, although any member of %s "+
			"can approve them", by, use.InARow, r.Person, r.Role, summary.Some(groups, ", "))
	}
}

func (d *Detector) observeGrant(g broker.Grant, r *Request) {
	id := g.Stem.Request()
	r.Granted = true
	r.Hosts = g.Hosts
	r.Labels = g.Labels
	for _, rule := range r.Fired {
		d.addDue(id, rule)
	}

	d.learn(r)
	d.countGrant(id, r)

	if !g.IsUnapproved(d.doc) || (d.isQuiet() && !g.RaisesAlarm(d.doc)) {
		return
	}

	rule := policy.UnapprovedGrant
	about := r.alert(id)
	hosts := summary.Some(summary.Where(g.Hosts, g.Labels), ", ")
	if d.doc.Roles[g.Role].Emergency {
		rule = policy.EmergencyGrant
		d.awaitReview(string(g.ID), about)
	} else if d.doc.Alerts[rule].Severity == "" {
		// The rule is off by default, but under older rules versions its alert must still be raised. So give the alert
		// a severity here.
		about.Severity = policy.Warning
	}

	if g.From > d.Now {
		d.occurred(rule, about, "a grant was scheduled without approval: %s has %s on %s from %s to %s",
			g.Person, g.Role, hosts, g.From, g.Until)
		return
	}
	d.occurred(rule, about, "access was granted without approval: %s has %s on %s for %s", g.Person, g.Role,
		hosts, g.Until.Sub(g.From).Text())
}

// observeStart raises an alert when a host starts an approved command again, as it can after going back to a snapshot.
func (d *Detector) observeStart(host statement.HostName, id broker.RequestID) {
	r := d.Requests[id]
	if r == nil || d.Rules < feature.SecondStarts {
		return
	}
	if r.Starts++; r.Starts == 2 {
		about := r.alert(id)
		about.Host = host
		d.occurred(policy.RecordContradicted, about, "%s started the command of %s a second time, although it was approved once", host, r.Person)
	}
}

// learn adds a grant's hour and network to the user's baseline, the record of their usual behaviour.
//
// An unusual hour or a new network is added only if another user approved the request. Otherwise a thief with one key
// could make their own habits look usual. Even an approval is not enough if the role's on_alert setting ends grants for
// that kind of alert.
func (d *Detector) learn(r *Request) {
	usual := lists.GetOrAdd(d.People, r.Person)
	accepted := func(rule policy.AlertRule) bool {
		return r.Approvals > 0 && d.doc.Roles[r.Role].OnAlert[rule] != policy.EndGrant
	}
	hours := &usual.Hours
	if r.CommandAs != "" {
		hours = &usual.CommandHours
	}
	if !r.UnusualHour || accepted(policy.UnusualHour) {
		hours.add(r.At)
	}
	if !slices.Contains(r.Fired, policy.NewNetwork) || accepted(policy.NewNetwork) {
		usual.addNetwork(r.Network)
	}
	if r.Approvals > 0 {
		usual.Denials = 0
	}
}

// quietDay is a lower bound for the many_activations rule, which compares today's grants with the user's busiest day. A
// busiest day with fewer grants is counted as having this many.
const quietDay = 3

func (d *Detector) countGrant(id broker.RequestID, r *Request) {
	use := d.useOf(r)
	if use.Last/day != d.Now/day {
		use.perDay = use.perDay.next()
		use.CommandsPerDay = use.CommandsPerDay.next()
	}
	daily := &use.perDay
	what := "activations of"
	if r.CommandAs != "" {
		daily = &use.CommandsPerDay
		what = "single commands with"
		use.Commands++
	}
	use.Grants++
	daily.OnLastDay++
	use.Last = d.Now
	use.Unused = false
	use.ByGroup = use.Eligible == 0

	role := d.doc.Roles[r.Role]
	action := role.OnAlert[policy.ManyActivations]
	isLooking := d.Rules >= feature.RoutineLooking && r.CommandAs != "" && role.Approvals.None && !role.Emergency && !lint.GivesRoot(role)
	if d.isLearning() || (isLooking && action == "") {
		return
	}

	beyond := daily.OnLastDay - d.threshold(policy.ManyActivations)*max(daily.BusiestDay, quietDay)
	if beyond == 1 || (beyond > 1 && action != "") {
		d.raise(policy.ManyActivations, r.alert(id), "%s: %d %s %s today; the previous daily maximum was %d",
			r.Person, daily.OnLastDay, what, r.Role, daily.BusiestDay)
	}
	if beyond > 0 && action == policy.EndGrant {
		daily.OnLastDay--
	}
}

func (d *Detector) addDue(id broker.RequestID, rule policy.AlertRule) {
	if d.doc.Roles[d.Requests[id].Role].OnAlert[rule] != "" {
		d.Due = append(d.Due, event.GrantAlert{Grant: id.Stem().Grant(), Rule: rule})
	}
}

// Acted notes that an alert's on_alert action has been carried out, by removing the alert from d.Due.
func (d *Detector) Acted(on event.GrantAlert) {
	d.Due = slices.DeleteFunc(d.Due, func(due event.GrantAlert) bool { return due == on })
}

func (d *Detector) observeCodes(checks broker.ProposerChecks, person statement.Person) {
	code := cmp.Or(checks.Old, checks.Code)
	if code == nil {
		return
	}
	usual := lists.GetOrAdd(d.People, person)
	usual.WrongCodes++
	if code.Right {
		usual.WrongCodes = 0
	} else if usual.WrongCodes%d.threshold(policy.FactorFailures) == 0 {
		d.raise(policy.FactorFailures, Alert{Person: person, Next: "if the user did not do this: pim-ssh block " +
			string(person) + ` --why "wrong TOTP codes"`}, "%s: %d wrong TOTP codes in a row, signed with this user's key", person, usual.WrongCodes)
	}
}
