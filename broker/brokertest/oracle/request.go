package oracle

import (
	"slices"

	"pim-ssh/broker/statement"
)

// Kind is how something is refused, like broker.Kind.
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
	fresh           = 60      // how old, in seconds, a statement may be when it is filed, and how far in the future
	retention       = 60 * 60 // how long, in seconds, what is over stays readable
	maxCertificates = 32      // statements under one grant
	maxDecisions    = 10      // decisions of one person on one request
)

// Terms are what a person requests.
type Terms struct {
	Person, Role                   string
	Hosts                          []string
	Created, At, Expires, Duration int64
	Reason, Ticket                 string
	IsExtension                    bool
	Revision                       int // of the policy that the requester had
}

// requestsTheSame compares person, role and hosts, and from rules 5 on everything that approvers read.
func (a Terms) requestsTheSame(b Terms, rules int) bool {
	if a.Person != b.Person || a.Role != b.Role || !slices.Equal(a.Hosts, b.Hosts) {
		return false
	}
	return rules < 5 || (a.At == b.At && a.Duration == b.Duration && a.Reason == b.Reason && a.Ticket == b.Ticket)
}

func (a Terms) begins() int64 { return max(a.Created, a.At) }

// Approval is an approval, which may narrow a request.
type Approval struct {
	Person         string
	Created, Until int64
	Reason         string
	Hosts          []string // nil: all
	Duration       int64    // 0: all
}

// Window is the time when a grant is open.
type Window struct{ From, Until int64 }

// State is the state of a request or a grant.
type State string

// The states of a request, then those of a grant that is over.
const (
	Pending        State = "pending"
	Approved       State = "approved"
	RequestDenied  State = "denied"
	Withdrawn      State = "withdrawn"
	RequestExpired State = "expired"

	Returned State = "returned"
	Revoked  State = "revoked"
	Lapsed   State = "lapsed"
)

// Request is a request and its grant. It never changes: each step returns a new one.
type Request struct {
	Terms
	State        State
	Approvals    []Approval
	Decided      []string // who decided, in order
	Windows      map[string]Window
	GrantEnded   State // "" while the grant has not ended
	Closed       int64 // when nothing more could happen; 0: not yet
	Certificates int
	Rules        int // in force; whoever raises them sets this
}

// TermsOf returns the terms of a signed request.
func TermsOf(r statement.Request) Terms {
	return Terms{Person: string(r.Person), Role: string(r.Role), Hosts: names(r.Hosts), Created: int64(r.Created),
		At: int64(r.At), Expires: int64(r.Expires), Duration: int64(r.Duration), Reason: r.Reason, Ticket: r.Ticket,
		IsExtension: r.Extends != "", Revision: int(r.Policy.Revision)}
}

// ApprovalOf returns the approval of a signed decision.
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

// Window returns when the grant is open on any host.
func (r Request) Window() (all Window) {
	for _, w := range r.Windows {
		all = Window{w.From, max(all.Until, w.Until)}
	}
	return all
}

// IsPending reports whether the request may still be decided.
func (r Request) IsPending(now int64) bool { return r.State == Pending && now <= r.Deadline() }

// rulesExpiringScheduled are the first rules under which a scheduled request expires with its window.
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

// Dropped reports whether brokers have dropped the request.
func (r Request) Dropped(now int64) bool {
	end := r.Expires
	if r.State == Approved {
		end = r.Window().Until
	}
	return r.Closed != 0 && now > max(end, r.Closed)+retention
}

// Stale returns how a statement is refused that was not made now.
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

// MaySee reports whether a person may learn that a request exists.
func (p Policies) MaySee(a Terms, person string) bool { return p.current().maySee(a, person) }

// Opens returns when a request is open on which hosts; none while its quorum is not complete.
func (p Policies) Opens(r Request) map[string]Window {
	now := p.current()
	role := now.Roles[r.Role]
	at, full := now.quorumComplete(r)
	if !full || !meetsDemands(role, r.Terms) {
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
		for _, e := range now.covering(entries, r.Person, host, from) { // one that begins later is for other requests
			until := from + longest
			if e.Until != 0 {
				until = min(until, e.Until)
			}
			open[host] = Window{from, max(until, open[host].Until)}
		}
	}
	return open
}
