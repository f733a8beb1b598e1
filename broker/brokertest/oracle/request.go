package oracle

import (
	"slices"

	"pim-ssh/broker/statement"
)

// Kind classifies a refusal, like broker.Kind.
type Kind string

// The kinds that the oracle knows.
const (
	Invalid  Kind = "invalid"
	Denied   Kind = "denied"
	Missing  Kind = "missing"
	Conflict Kind = "conflict"
	Expired  Kind = "expired"
)

const (
	fresh           = 60      // how many seconds a new message's timestamp may differ from the current time
	retention       = 60 * 60 // seconds for which an ended request or grant stays readable
	maxCertificates = 32      // how many additional certificates can be requested under one grant
	maxDecisions    = 10      // decisions by one user on one request
)

// Terms are the contents of a request.
type Terms struct {
	Person, Role                   string
	Hosts                          []string
	Created, At, Expires, Duration int64
	Reason, Ticket                 string
	Account, Command, Input        string // all are "" in a request for a shell
	IsExtension                    bool
	Revision                       int // the policy revision that the requester had
}

// requestsTheSame reports whether two requests are duplicates. It compares user, role and hosts, and from rules version
// 5 also the other fields that approvers read.
func (a Terms) requestsTheSame(b Terms, rules int) bool {
	if a.Person != b.Person || a.Role != b.Role || !slices.Equal(a.Hosts, b.Hosts) {
		return false
	}
	return rules < rulesComparingTerms || (a.At == b.At && a.Duration == b.Duration && a.Reason == b.Reason && a.Ticket == b.Ticket &&
		a.Account == b.Account && a.Command == b.Command && a.Input == b.Input)
}

func (a Terms) begins() int64 { return max(a.Created, a.At) }

// Approval is one approver's consent to a request. It may allow fewer hosts or less time than was requested.
type Approval struct {
	Person         string
	Created, Until int64
	Reason         string
	Hosts          []string // nil approves all requested hosts
	Duration       int64    // 0 approves the full duration
}

// Window is the time when a grant is open.
type Window struct{ From, Until int64 }

// State is the state of a request or a grant.
type State string

// The states of a request, followed by the ways in which a grant can end.
const (
	Pending        State = "pending"
	Approved       State = "approved"
	RequestDenied  State = "denied"
	Withdrawn      State = "withdrawn"
	RequestExpired State = "expired"

	Returned     State = "returned"
	Revoked      State = "revoked"
	GrantExpired State = "lapsed"
)

// Request is a request and its grant. It never changes: each step returns a new one.
type Request struct {
	Terms
	State        State
	Approvals    []Approval
	Decided      []string // who decided, in order
	Windows      map[string]Window
	GrantEnded   State // "" while the grant has not ended
	Closed       int64 // when the request or grant reached its final state; 0 until then
	Certificates int
	Rules        int // the rules version in force; a test that raises the version must update this
}

// TermsOf returns the terms of a signed request.
func TermsOf(r statement.Request) Terms {
	return Terms{Person: string(r.Person), Role: string(r.Role), Hosts: names(r.Hosts), Created: int64(r.Created),
		At: int64(r.At), Expires: int64(r.Expires), Duration: int64(r.Duration), Reason: r.Reason, Ticket: r.Ticket,
		Account: string(r.Command.Account), Command: r.Command.Text, Input: r.Command.Input, IsExtension: r.Extends != "",
		Revision: int(r.Policy.Revision)}
}

// ApprovalOf converts a signed decision to the oracle's Approval type.
func ApprovalOf(d statement.Decision) Approval {
	return Approval{Person: string(d.Person), Created: int64(d.Created), Until: int64(d.NotAfter), Reason: d.Reason,
		Hosts: names(d.Hosts), Duration: int64(d.Duration)}
}

func names[T ~string](list []T) (all []string) {
	for _, name := range list {
		all = append(all, string(name))
	}
	return all
}

// Window returns the grant's overall window, which lasts until the grant has ended on all of its hosts.
func (r Request) Window() (all Window) {
	for _, w := range r.Windows {
		all = Window{w.From, max(all.Until, w.Until)}
	}
	return all
}

// IsPending reports whether the request may still be decided.
func (r Request) IsPending(now int64) bool { return r.State == Pending && now <= r.Deadline() }

// rulesExpiringScheduled is the first rules version under which a scheduled request expires at the end of its window.
const rulesExpiringScheduled = 9

// Deadline returns the last moment at which the request may be decided.
func (r Request) Deadline() int64 {
	if r.Rules < rulesExpiringScheduled || r.At == 0 || r.IsExtension {
		return r.Expires
	}
	return min(r.Expires, r.At+r.Duration)
}

// Live reports whether the grant gives access now or later.
func (r Request) Live(now int64) bool {
	return r.State == Approved && r.GrantEnded == "" && now < r.Window().Until
}

// Dropped reports whether the request ended so long ago that brokers have deleted it from their state.
func (r Request) Dropped(now int64) bool {
	end := r.Expires
	if r.State == Approved {
		end = r.Window().Until
	}
	return r.Closed != 0 && now > max(end, r.Closed)+retention
}

// Stale returns the refusal for a signed message that is too old or too far in the future, or nil if it is fresh.
func Stale(created, now int64) []Kind {
	switch {
	case created > now+fresh:
		return []Kind{Denied}
	case now > created+fresh:
		return []Kind{Expired}
	}
	return nil
}

// Policies are all revisions, from the first on.
type Policies []Policy

func (p Policies) current() Policy { return p[len(p)-1] }

// MaySee reports whether a user may learn that a request exists.
func (p Policies) MaySee(a Terms, person string) bool { return p.current().maySee(a, person) }

// Opens returns the period in which the request gives access on each of its hosts. It returns nil if the request lacks
// approvals, or the reason, ticket or command that the role requires.
func (p Policies) Opens(r Request) map[string]Window {
	now := p.current()
	role := now.Roles[r.Role]
	at, full := now.quorumComplete(r)
	if !full || !meetsRequirements(role, r.Terms) {
		return nil
	}

	from := max(r.begins(), at)
	longest := r.Duration
	for _, then := range p[r.Revision-1:] {
		longest = min(longest, then.Roles[r.Role].Longest)
	}
	hosts := slices.Clone(r.Hosts)
	for _, y := range r.Approvals {
		if y.Duration != 0 {
			longest = min(longest, y.Duration)
		}
		if y.Hosts != nil {
			hosts = slices.DeleteFunc(hosts, func(h string) bool { return !slices.Contains(y.Hosts, h) })
		}
	}

	entries := append(slices.Clone(role.Eligible), role.Active...)
	if now.preapproved(role, r.Terms) {
		entries = role.Active
	}

	open := map[string]Window{}
	for _, host := range hosts {
		for _, e := range now.covering(entries, r.Person, host, from) { // eligibility that begins later does not apply to this request
			until := from + longest
			if e.Until != 0 {
				until = min(until, e.Until)
			}
			open[host] = Window{from, max(until, open[host].Until)}
		}
	}
	return open
}

// rulesComparingTerms is the first rules version under which only requests with the same terms are duplicates.
const rulesComparingTerms = 5
