package notify

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/history"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// The words of an address's events.
const (
	requests   = "requests"
	outcomes   = "outcomes"
	ends       = "ends"
	alerts     = "alerts"
	everything = "all"
)

const kindTest broker.EventKind = "NotifyTested"

// kindProposed and kindDeclined are about a policy revision that waits for stewards.
const (
	kindProposed broker.EventKind = "RevisionProposed"
	kindDeclined broker.EventKind = "RevisionDeclined"
)

var topics = map[broker.EventKind]string{
	"RequestFiled": requests,
	"GrantOpened":  outcomes, "RequestDenied": outcomes, "RequestWithdrawn": outcomes, "RequestExpired": outcomes,
	"GrantRevoked": ends, "GrantReturned": ends, "GrantLapsed": ends,
	kindProposed: requests, kindDeclined: outcomes,
	summary.KindAlert: alerts,
}

// filter says which rows an address gets, and for whom.
type filter struct {
	topics    []string
	severity  policy.Severity
	roles     []string // none: no row is left out for its role
	perPerson bool
}

func newFilter(a Address) (f filter, err error) {
	f = filter{topics: a.Events, roles: a.Roles}
	if a.Events == nil {
		f.topics = []string{requests, outcomes, alerts}
	}
	for _, word := range f.topics {
		if !slices.Contains([]string{requests, outcomes, ends, alerts, everything}, word) {
			return f, fmt.Errorf("events %q: want requests, outcomes, ends, alerts or all", word)
		}
	}
	if f.severity, err = policy.ParseSeverity(cmp.Or(a.Severity, "warning")); err != nil || f.severity == policy.Off {
		return f, fmt.Errorf("severity %q: want info, warning or critical", a.Severity)
	}
	return f, nil
}

// message is a row on its way to one recipient.
type message struct {
	summary.Event
	to         statement.Person // "": the address is shared
	before     history.Position
	deployment string // the start of its id: deployments may share a receiver
}

// messages returns what an address gets of a row.
func (f filter) messages(doc *policy.Document, row summary.Event, before history.Position) []message {
	approvers, inDirectory := approversOf(doc, row)
	needsApproval := len(approvers) > 0 || inDirectory
	if !f.wants(row, needsApproval) {
		return nil
	}
	if row.Kind == kindProposed {
		row.Next = "pim-ssh policy approve"
	} else if topics[row.Kind] == requests && needsApproval {
		row.Next = "pim-ssh approve " + string(row.Request)
	} else if topics[row.Kind] == outcomes && row.Request != "" {
		row.Next = "pim-ssh show " + string(row.Request)
	}
	if !f.perPerson {
		return []message{{Event: row, before: before}}
	}
	var all []message
	for _, person := range slices.Compact(slices.Sorted(slices.Values(concerned(doc, row, approvers)))) {
		if _, known := doc.People[person]; known {
			all = append(all, message{Event: row, to: person, before: before})
		}
	}
	return all
}

func (f filter) wants(row summary.Event, needsApproval bool) bool {
	switch topic := topics[row.Kind]; {
	case row.Kind == kindTest:
		return true
	case len(f.roles) > 0 && !slices.Contains(f.roles, string(row.Role)),
		topic == alerts && !row.Severity.AtLeast(f.severity):
		return false
	case slices.Contains(f.topics, everything), row.Kind == "GrantRevoked" && slices.Contains(f.topics, outcomes):
		return true
	case (topic == requests || topic == outcomes) && !needsApproval:
		return false // nobody waits
	default:
		return slices.Contains(f.topics, topic)
	}
}

// approversOf returns the listed people who decide the request of a row, and whether a directory group does; nobody if
// it opens by itself.
func approversOf(doc *policy.Document, row summary.Event) (listed []statement.Person, inDirectory bool) {
	if row.Kind == kindProposed || row.Kind == kindDeclined {
		return slices.DeleteFunc(slices.Clone(doc.Stewards.People), func(p statement.Person) bool { return string(p) == row.Actor }), false
	}
	role, asked := doc.Roles[row.Role], doc.As(row.Asker())
	if row.Role == "" || role.NeedsNoApproval() ||
		asked.ActiveFor(row.Person, row.Role, row.Hosts, row.At) || asked.ActiveEverywhere(row.Person, row.Role, row.At) {
		return nil, false
	}
	return slices.DeleteFunc(doc.Approvers(row.Role), func(p statement.Person) bool { return p == row.Person }),
		len(policy.DirectoryGroups(role.ApproverNames())) > 0
}

func concerned(doc *policy.Document, row summary.Event, approvers []statement.Person) []statement.Person {
	role, rule := doc.Roles[row.Role], policy.AlertRule(row.Detail)
	switch topic := topics[row.Kind]; {
	case topic == requests:
		return approvers
	case topic == outcomes:
		return append(approvers, row.Person)
	case topic != alerts:
		return row.People()
	case rule == policy.EligibilityDue && role.Review != nil:
		return slices.Concat(doc.Members(role.Review.By), doc.Stewards.People)
	case rule == policy.PolicyChange || rule == policy.PolicyContested || rule == policy.UnusedRole:
		return slices.Concat(doc.Operators, doc.Auditors, doc.Stewards.People)
	case rule == policy.EmergencyGrant || rule == policy.ReviewOverdue:
		return slices.Concat(doc.Operators, doc.Auditors, row.People(), doc.Approvers(row.Role))
	default:
		return slices.Concat(doc.Operators, doc.Auditors, row.People())
	}
}
