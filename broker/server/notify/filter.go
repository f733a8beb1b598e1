package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// The values allowed in a destination's "events" list in broker.yaml.
const (
	requests   = "requests"
	outcomes   = "outcomes"
	ends       = "ends"
	alerts     = "alerts"
	openAlerts = "open_alerts" // alerts, except routine ones
	everything = "all"
)

const kindTest broker.EventKind = "NotifyTested"

// kindProposed and kindDeclined are about a policy revision that waits for stewards.
const (
	kindProposed broker.EventKind = "RevisionProposed"
	kindDeclined broker.EventKind = "RevisionDeclined"
)

var topics = map[broker.EventKind]string{
	"RequestFiled": requests, kindFallback: requests,
	"GrantOpened": outcomes, "RequestDenied": outcomes, "RequestWithdrawn": outcomes, "RequestExpired": outcomes,
	"GrantRevoked": ends, "GrantReturned": ends, "GrantLapsed": ends,
	kindProposed: requests, kindDeclined: outcomes,
	summary.KindAlert: alerts,
}

// filter selects the events that a destination receives, and their recipients.
type filter struct {
	topics    []string
	severity  policy.Severity
	roles     []string // if empty, events are not filtered by role
	mentions  map[statement.Person]string
	perPerson bool
	issuer    string // if set, per-user messages go to this identity provider's users, not to those listed in the policy
}

func newFilter(a Destination) (f filter, err error) {
	f = filter{topics: a.Events, roles: a.Roles, issuer: a.Issuer}
	if a.Events == nil {
		f.topics = []string{requests, outcomes, alerts}
	}
	for _, word := range f.topics {
		if !slices.Contains([]string{requests, outcomes, ends, alerts, openAlerts, everything}, word) {
			return f, fmt.Errorf("invalid events %q: expected requests, outcomes, ends, alerts, open_alerts or all", word)
		}
	}
	if f.severity, err = policy.ParseSeverity(cmp.Or(a.Severity, "warning")); err != nil || f.severity == policy.Off {
		return f, fmt.Errorf("invalid severity %q: expected info, warning or critical", a.Severity)
	}
	return f, nil
}

// message is an event or alert that is queued for one recipient.
type message struct {
	summary.Event
	to         statement.Person // the name that replaces {person} in the URL; "" for a shared destination
	mailbox    int              // index into the recipients of a mail URL
	alone      bool             // send separately, not in a digest
	before     history.Position
	deployment string // prefix of the deployment ID, since deployments may share a receiver

	circumstances
	mentions    string
	toRequester bool
	link        string
	webCommand  string // the command that opens a pending request in the browser
}

// messages returns a copy of m for each recipient at this destination, or nil if the filter excludes it.
func (f filter) messages(doc *policy.Document, m message) []message {
	approvers, inDirectory := approversOf(doc, m)
	needsApproval := len(approvers) > 0 || inDirectory
	wanted := f.wants(m, needsApproval)
	if !wanted && !f.wantsPasskeyUse(m) {
		return nil
	}

	if m.Kind == kindProposed {
		m.Next = "pim-ssh policy approve"
	} else if topics[m.Kind] == requests && needsApproval {
		m.Next = "pim-ssh approve " + string(m.Request)
		m.webCommand = "pim-ssh web " + string(m.Request)
		if doc.Page != "" {
			m.link = string(doc.Page) + "/r/" + string(m.Request)
		}
	} else if topics[m.Kind] == outcomes && m.Request != "" {
		m.Next = "pim-ssh show " + string(m.Request)
	}

	if !f.perPerson {
		m.mentions = f.mentionsIn(m, mayDecide(doc, m, approvers))
		return []message{m}
	}

	var people []statement.Person
	if wanted {
		people = concerned(doc, m.Event, mayDecide(doc, m, approvers))
	}
	if m.passkey != "" {
		people = append(people, statement.Person(m.Actor))
	}

	var all []message
	for _, person := range lists.SortedSet(people) {
		one := m
		serves := false
		one.toRequester = person == m.Person
		if string(person) != m.Actor {
			one.passkey = ""
		}
		one.to, serves = f.nameOf(doc, person)
		if serves {
			all = append(all, one)
		}
	}
	return all
}

// nameOf returns the name that replaces {person} in the URL, and whether this destination serves that user.
func (f filter) nameOf(doc *policy.Document, person statement.Person) (statement.Person, bool) {
	if f.issuer == "" {
		_, listed := doc.People[person]
		return person, listed
	}
	name, is := strings.CutSuffix(string(person), "@"+f.issuer)
	return statement.Person(name), is
}

func (f filter) hasRole(role statement.RoleName) bool {
	return len(f.roles) == 0 || slices.Contains(f.roles, string(role))
}

// wantsPasskeyUse reports whether the destination notifies a passkey's owner that it was used for this event.
func (f filter) wantsPasskeyUse(m message) bool {
	return m.passkey != "" && f.hasRole(m.Role) && (f.perPerson || slices.Contains(f.topics, outcomes))
}

func (f filter) wants(m message, needsApproval bool) bool {
	switch topic := topics[m.Kind]; {
	case m.Kind == kindTest:
		return true
	case !f.hasRole(m.Role), topic == alerts && !m.Severity.AtLeast(f.severity):
		return false
	case slices.Contains(f.topics, everything), m.Kind == "GrantRevoked" && slices.Contains(f.topics, outcomes):
		return true
	case topic == alerts && !m.Routine && slices.Contains(f.topics, openAlerts):
		return true
	case (topic == requests || topic == outcomes) && !needsApproval:
		return false // a request that needs no approval keeps nobody waiting, so do not notify
	case topic == outcomes && m.CommandAs != "" && slices.Contains(f.topics, requests) && slices.Contains(f.topics, openAlerts):
		return false // a quiet destination; commands are many, and whoever runs one sees the outcome
	default:
		return slices.Contains(f.topics, topic)
	}
}

// approversOf returns the listed users who may decide m's request, including fallback approvers. It also reports
// whether a directory group may decide. It returns nobody if the request needs no approval.
func approversOf(doc *policy.Document, m message) (listed []statement.Person, inDirectory bool) {
	if m.Kind == kindProposed || m.Kind == kindDeclined {
		return lists.Without(doc.Stewards.People, statement.Person(m.Actor)), false
	}
	role := doc.Roles[m.Role]
	asked := doc.As(m.Asker())
	if m.Role == "" || role.NeedsNoApproval() || (m.Kind != kindFallback &&
		(asked.ActiveFor(m.Person, m.Role, m.Hosts, m.At) || asked.ActiveEverywhere(m.Person, m.Role, m.At))) {
		return nil, false
	}
	return slices.DeleteFunc(doc.Approvers(m.Role), func(p statement.Person) bool { return p == m.Person }),
		len(policy.DirectoryGroups(role.ApproverNames())) > 0
}

// mayDecide returns the approvers who should get the message m: those who could approve or deny the request at the time
// of m. That excludes fallback approvers until the request has waited long enough.
//
// The message that announces the end of that wait goes only to the fallback approvers whom it names.
func mayDecide(doc *policy.Document, m message, approvers []statement.Person) []statement.Person {
	return slices.DeleteFunc(approvers, func(p statement.Person) bool {
		if m.Kind == kindFallback {
			return !slices.Contains(m.standIns, policy.Name(p))
		}
		return m.Request != "" && !doc.Decides(p, m.Role, m.At.Sub(m.created))
	})
}

func concerned(doc *policy.Document, row summary.Event, approvers []statement.Person) []statement.Person {
	role := doc.Roles[row.Role]
	rule := policy.AlertRule(row.Detail)
	// Include users who are merely eligible for an operator role, because they can block and revoke without a grant.
	// Leave out users who are merely eligible for an auditor role, because they may not read anything without a grant.
	admins := slices.Concat(doc.Admins(statement.Operator), doc.Auditors)

	switch topic := topics[row.Kind]; {
	case topic == requests:
		return approvers
	case topic == outcomes:
		return append(approvers, row.Person)
	case topic != alerts:
		return row.People()
	case rule == policy.EligibilityDue && role.Review != nil:
		return slices.Concat(doc.Members(role.Review.By), doc.Stewards.People)
	case rule == policy.PolicyChange || rule == policy.PolicyContested || rule == policy.PolicyExpiry ||
		rule == policy.UnusedRole:
		return slices.Concat(admins, doc.Stewards.People)
	case rule == policy.EmergencyGrant || rule == policy.ReviewOverdue:
		return slices.Concat(admins, row.People(), doc.Approvers(row.Role))
	default:
		return slices.Concat(admins, row.People())
	}
}
