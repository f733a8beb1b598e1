package alert

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// observeLeftovers raises the alert for changes that were left behind on a host after a grant. The alert names the
// grant's holder if, according to the host, the holder is the only user who could have made the changes. If not, it
// names only the host.
//
// As an exception, if the role has an on_alert action, the holder is named even if other users had grants too. This
// stops the holder from escaping that action by having an accomplice open a grant at the same time.
func (d *Detector) observeLeftovers(e *event.HostReported, about Alert, row summary.Event, report statement.Report) {
	residue := report.LeftBehind()
	if row.Request != "" {
		about.Next = "pim-ssh show " + report.Grant
		if residue.Cleared == "" {
			about.Person = row.Person
			about.Role = row.Role
			about.Request = row.Request
		}
	}

	authors := d.possibleAuthors(e, about.Request, residue.Beside)
	role := d.doc.Roles[about.Role]
	expectsChanges := role.ExpectChanges
	actsOnAlert := role.OnAlert[policy.Residue] != ""
	isAmbiguous := false
	for _, grant := range residue.Beside {
		if other := d.Requests[broker.GrantID(grant).Stem().Request()]; other != nil {
			expectsChanges = expectsChanges || (d.doc.Roles[other.Role].ExpectChanges && !actsOnAlert)
			isAmbiguous = isAmbiguous || other.Person != about.Person
		}
	}

	if expectsChanges && residue.More == 0 {
		residue.Findings = slices.DeleteFunc(residue.Findings, isOrdinaryChange)
		if len(residue.Findings) == 0 {
			return
		}
	}

	if isAmbiguous && d.Rules >= feature.UnattributedChanges && about.Person != "" && !actsOnAlert {
		about = Alert{Host: about.Host, Next: about.Next, Actors: []statement.Person{about.Person}}
	}

	what := "changes were left behind on %s after a grant"
	switch {
	case residue.IsUnknown():
		what = "%s could not complete its check for changes left behind after a grant"
	case residue.Cleared != "":
		what = "a privileged change was made on %s during a grant, but not by that grant's sessions"
	case residue.BesideText() != "":
		what = "changes were left behind on %s by this grant or by another that was in use; the host cannot tell which"
	}

	details := summary.Neutral(residue).Summary()
	var users []statement.Person
	var names []string
	for _, author := range authors {
		users = append(users, author.Person)
		names = append(names, fmt.Sprintf("%s (%s)", author.Person, author.Role))
	}
	about.addActors(users...)
	if len(names) > 0 && len(residue.Beside) > 0 && !residue.IsUnknown() {
		what = "changes were left behind on %s; possible authors"
		details = summary.Some(slices.Compact(names), ", ") + "; " + details
	}
	if residue.BesideText() != "" {
		details += "; also in use: " + residue.BesideText()
	}

	changes := d.subjectsOfChanges(e.Host, residue.Findings, authors)
	isNew := func(change subject) bool { return d.openAlert(change) == nil }
	if len(changes) > 0 && residue.More == 0 && !slices.ContainsFunc(changes, isNew) {
		d.routine = policy.Residue
		for _, change := range changes {
			d.openAlert(change).addActors(users...)
		}
	}

	raised := d.occurredOnHost(policy.Residue, identical(report.Grant, about.Request, report.Items, details), about, what+": %s",
		about.Host, details)
	for _, change := range changes {
		d.track(raised, change)
	}
}

// possibleAuthors returns the grants whose holders may have made a change on a host. Grants that give root come first.
// Before rules version 9 it returns nothing.
//
// The "own" argument is the grant that the host's report is about, and "beside" lists the other grants that the report
// names.
func (d *Detector) possibleAuthors(e *event.HostReported, own broker.RequestID, beside []string) []*Request {
	ids := []broker.RequestID{own}
	for _, grant := range beside {
		ids = append(ids, broker.GrantID(grant).Stem().Request())
	}
	slices.Sort(ids)
	var roots, others []*Request
	for _, id := range ids {
		switch r := d.Requests[id]; {
		case d.Rules < feature.LessAlertNoise || !d.CountsFor(e, id):
		case d.givesRoot(r):
			roots = append(roots, r)
		default:
			others = append(others, r)
		}
	}
	return append(roots, others...)
}

func (d *Detector) givesRoot(r *Request) bool {
	role := d.doc.Roles[r.Role]
	if r.CommandAs != "" {
		role = role.ForCommand(r.CommandAs)
	}
	return lint.GivesRoot(role)
}

// subjectsOfChanges returns a deduplication key for each change that was left behind on a host. The keys are needed
// because a host reports the same change once for each grant that was open.
//
// A finding does not show a file's contents, so two edits of one file look the same. To tell them apart, the key
// includes the grants that most likely made the change.
func (d *Detector) subjectsOfChanges(host statement.HostName, findings []statement.Finding, authors []*Request) (changes []subject) {
	var likely []uint64
	for _, author := range authors {
		if d.givesRoot(author) || !d.givesRoot(authors[0]) {
			likely = append(likely, author.Index)
		}
	}
	for _, f := range findings {
		changes = append(changes, subjectOf(policy.Residue, host, likely, firstSeen().ReplaceAllString(f.Text, "")))
	}
	return changes
}

// firstSeen matches the suffix "(by TIME, perhaps before the window)" of a finding, where TIME is when the host first
// saw the change. The time differs between the reports for different grants, so the suffix is removed before findings
// are compared.
var firstSeen = text.LazyRegexp(` \(by \S+, perhaps before the window\)$`)

// concernsAccess matches findings about files or packages that take part in access control.
var concernsAccess = text.LazyRegexp(`pim-|ssh|sudo|PAM|polkit`)

// isOrdinaryChange reports whether a change left behind on a host is of a kind that is expected from roles with the
// expect_changes setting.
func isOrdinaryChange(f statement.Finding) bool {
	switch f.Kind {
	// Adding or removing an account or group is ordinary. Modifying an existing one is not, because it could be root or
	// the sudo group.
	case "account", "password", "group", "group password":
		return f.Change != statement.ChangeChanged
	case "cron", "at", "package", "unit", "shell start", "root's hook", "kernel", "program":
		return !concernsAccess().MatchString(f.Text)
	}
	return false
}
