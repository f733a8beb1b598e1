package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Retention is how long ended requests and grants stay readable, and how long a repeated message gets its original
// outcome.
const Retention statement.Seconds = 60 * 60

// State holds everything that brokers need for their decisions, computed from the events of the audit log. Only Evolve
// changes it. It is not safe for concurrent use: the owner must lock out readers while it changes.
type State struct {
	index   uint64
	now     statement.Time
	chain   policy.Chain
	adopted []uint64 // adopted[i] is the index of the event that adopted revision i+1
	// If two different revisions were signed with the newest revision number (a fork), this is that number. Otherwise
	// it is 0.
	forked       uint64
	requests     map[broker.Stem]*Request
	hosts        hostTable
	outcomes     map[statement.Hash]*firstOutcome
	cluster      cluster
	factors      map[statement.Person]*totpState
	usage        map[usageKey]*usage
	reviews      map[broker.GrantID]review
	renewals     map[personRole]broker.Renewal
	rejections   map[personRole]rejection
	removedHosts map[statement.Key]*RemovedHost // by the host's identity key
	droppedHosts map[statement.Key]*droppedHost // by the host's identity key
	sudoRequests map[statement.AskCode]SudoRequest

	announced  *Announced                           // the revision that waits for its delay, or nil
	proposals  []Proposal                           // proposed next revisions; all but the last have been closed
	breakglass map[statement.Hash]BreakglassSession // unreviewed break-glass sessions, by the hash of their report
	blocked    map[statement.Key]broker.BlockedKey
	providers  []providerKeys // identity providers' keys, ordered by last change; also stored in s.chain

	blockedSubjects map[Holder]BlockedSubject
	unblockedAt     map[Holder]statement.Time // when each SSO subject was unblocked; see unblocked.go
	spendings       table[string, spending]   // today's use of the daily budgets, by spenderKey

	// The remaining fields are computed from the fields above, and are not stored in snapshots.
	open       map[broker.Stem]statement.Time       // for each open request, when it next starts or expires
	openBy     map[Holder]int                       // number of open requests of each holder
	endedBy    map[endedKey]int                     // number of withdrawn, returned or revoked requests
	pending    map[requestKey]broker.Stem           // pending requests, for detecting duplicates
	byHost     map[statement.HostName][]broker.Stem // the requests that name each host, oldest first
	byLabel    []broker.Stem                        // the requests that select hosts by label
	tokens     map[statement.Hash]statement.HostName
	identities map[statement.Key]statement.HostName
	poolSizes  map[statement.PoolName]int  // number of enrolled hosts in each pool
	dropOrder  table[string, *droppedHost] // droppedHosts, the oldest first
	sweepAt    statement.Time              // State.sweep has nothing to delete until after this time

	// State.sweepUsage has nothing to delete until after this time. The usage map has its own schedule because it is
	// large, and rarely has anything to delete.
	usageSweepAt statement.Time

	// Each digestMap below tracks the hash of one of the maps above. Every change to requests, hosts, outcomes,
	// factors, breakglass, removedHosts, droppedHosts, usage, blockedSubjects or spendings must call Set on the
	// matching digestMap.
	requestSums    digestMap[broker.Stem]
	hostSums       digestMap[statement.HostName]
	outcomeSums    digestMap[statement.Hash]
	factorSums     digestMap[statement.Person]
	breakglassSums digestMap[statement.Hash]
	removedSums    digestMap[statement.Key]
	droppedSums    digestMap[statement.Key]
	usageSums      digestMap[usageKey]

	blockedSubjectSums digestMap[Holder]
	spendingSums       digestMap[event.Spender]
}

// firstOutcome is the stored reply to a signed message, so that a retry of the message gets the same reply.
type firstOutcome struct {
	Hash    statement.Hash `json:"hash"`
	At      statement.Time `json:"at"`
	Outcome Outcome        `json:"outcome"`
	Refused *storedRefusal `json:"refused"`
}

type storedRefusal struct {
	Kind broker.Kind   `json:"kind"`
	Msg  broker.Reason `json:"msg"`
	Hint *string       `json:"hint,omitzero"` // set only under rules version 4
}

// NewState returns the state before the first event. That state accepts only the first policy revision.
func NewState() *State {
	return &State{
		requests:     map[broker.Stem]*Request{},
		hosts:        newTable[statement.HostName, *EnrolledHost](),
		outcomes:     map[statement.Hash]*firstOutcome{},
		factors:      map[statement.Person]*totpState{},
		usage:        map[usageKey]*usage{},
		reviews:      map[broker.GrantID]review{},
		renewals:     map[personRole]broker.Renewal{},
		rejections:   map[personRole]rejection{},
		removedHosts: map[statement.Key]*RemovedHost{},
		sudoRequests: map[statement.AskCode]SudoRequest{},
		breakglass:   map[statement.Hash]BreakglassSession{},
		blocked:      map[statement.Key]broker.BlockedKey{},
		open:         map[broker.Stem]statement.Time{},
		openBy:       map[Holder]int{},
		endedBy:      map[endedKey]int{},
		pending:      map[requestKey]broker.Stem{},
		byHost:       map[statement.HostName][]broker.Stem{},
		tokens:       map[statement.Hash]statement.HostName{},
		identities:   map[statement.Key]statement.HostName{},
		droppedHosts: map[statement.Key]*droppedHost{},
		poolSizes:    map[statement.PoolName]int{},
		sweepAt:      broker.Never,
		usageSweepAt: broker.Never,

		blockedSubjects: map[Holder]BlockedSubject{},
		unblockedAt:     map[Holder]statement.Time{},
		spendings:       newTable[string, spending](),
		dropOrder:       newTable[string, *droppedHost](),
	}
}

// Index returns the index of the next event, which is the number of events so far.
func (s *State) Index() uint64 { return s.index }

// Size returns the number of requests and hosts in the state, as a measure of a snapshot's cost.
func (s *State) Size() int { return len(s.requests) + s.hosts.len() }

// Now returns the time of the latest event. That time never decreases, except at a restore from a backup.
func (s *State) Now() statement.Time { return s.now }

// Due reports whether a Tick has work to do: an expiry, a scheduled start, or a revision whose delay is over.
func (s *State) Due(now statement.Time) bool {
	for _, at := range s.open {
		if now >= at {
			return true
		}
	}
	return s.announcedIsDue(now)
}

// Start is a scheduled grant that is due to begin, provided that its role's hours allow it.
type Start struct {
	Grant broker.GrantID
	From  statement.Time // the grant's start time, which must be within the role's allowed hours
	Hours policy.Hours
}

// maxStarts limits how many scheduled grants have their hours checked for one Tick. Further grants wait for the next
// Tick.
const maxStarts = 1000

// Starts returns the scheduled grants that are due to start and whose roles are limited to certain hours, sorted by ID.
// The leader must check those hours, and put the results in its next Tick command.
func (s *State) Starts(now statement.Time) []Start {
	var starts []Start
	for stem, at := range s.open {
		r := s.requests[stem]
		if now < at || r.Grant == nil || !r.Waiting {
			continue
		}
		if hours := s.chain.Current().Roles[r.Body.Role].Hours; hours != nil {
			starts = append(starts, Start{r.Grant.ID, r.Grant.From, *hours})
		}
	}
	slices.SortFunc(starts, func(a, b Start) int { return cmp.Compare(a.Grant, b.Grant) })
	return starts[:min(len(starts), maxStarts)]
}

// Chain returns the policy chain, with all identity provider keys that are needed to verify accepted messages.
func (s *State) Chain() policy.Chain { return s.chain }

// Request returns a request by its id.
func (s *State) Request(id broker.RequestID) (Request, bool) {
	r, ok := s.requests[id.Stem()]
	if !ok {
		return Request{}, false
	}
	return *r, true
}

// Requests returns every stored request, with its grant if it became one, in the order filed.
func (s *State) Requests() []Request { return s.RequestsWhere(func(*Request) bool { return true }) }

// RequestsWhere is like Requests, but filters them with the given function, which must not modify its argument.
func (s *State) RequestsWhere(wanted func(*Request) bool) []Request {
	var all []Request
	for _, r := range s.requests {
		if wanted(r) {
			all = append(all, *r)
		}
	}
	slices.SortFunc(all, compareByIndex)
	return all
}

func compareByIndex(a, b Request) int { return cmp.Compare(a.Index, b.Index) }

// OpenRequests returns the requests whose end is not recorded yet, in no order. They are read only.
func (s *State) OpenRequests() []*Request {
	open := make([]*Request, 0, len(s.open))
	for stem := range s.open {
		open = append(open, s.requests[stem])
	}
	return open
}

// RequestsAt returns every stored request that concerns a host, in the order filed.
func (s *State) RequestsAt(host statement.HostName) []Request {
	all := make([]Request, len(s.byHost[host]))
	for i, stem := range s.byHost[host] {
		all[i] = *s.requests[stem]
	}
	for _, stem := range s.byLabel {
		if r := *s.requests[stem]; s.Concerns(r, host) {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, compareByIndex)
	return all
}

// Grants returns every stored request that became a grant, in the order filed.
func (s *State) Grants() []Request {
	return slices.DeleteFunc(s.Requests(), func(r Request) bool { return r.Grant == nil })
}

// HasOpenRequests reports whether a holder has a request that is pending, or a grant that is not over.
func (s *State) HasOpenRequests(who Signer) bool { return s.openBy[who.Holder()] > 0 }

// Inbox returns the requests that an approver can decide at the given time, oldest first.
func (s *State) Inbox(approver Signer, now statement.Time) []Request {
	doc := s.chain.Current().As(approver.SignIn)
	var inbox []Request
	for stem := range s.open {
		r := s.requests[stem]
		if r.StateAt(now) == broker.StatePending && !approver.mayBe(r.Requester()) &&
			broker.MayDecide(doc, r.Body, approver.Person, now) && !s.hasDecided(r, approver, now) {
			inbox = append(inbox, *r)
		}
	}
	slices.SortFunc(inbox, compareByIndex)
	return inbox
}

// Needs returns the approvals that a pending request still lacks under the current policy. It returns nil if the
// request is not pending.
func (s *State) Needs(id broker.RequestID, now statement.Time) []broker.Need {
	r, ok := s.requests[id.Stem()]
	if !ok || r.State != broker.StatePending {
		return nil
	}
	doc := s.chain.Current().As(s.signInOf(r.Body.Head, r.Dossier.Request))
	role, known := doc.Roles[r.Body.Role]
	if !known {
		return nil
	}

	lacksCode := s.lacksCode(doc, r)
	t := broker.TallyApprovals(doc, r.Body, role, slices.DeleteFunc(s.approvalsOf(r),
		func(d broker.Approval) bool { return lacksCode(d.Decision) }))
	return append(t.Needs(now), t.ExtraNeeds(r.ExtraApprovals, now)...)
}

// Hosts returns every enrolled host, sorted by name.
func (s *State) Hosts() []EnrolledHost {
	all := make([]EnrolledHost, 0, s.hosts.len())
	for h := range s.hosts.values() {
		all = append(all, *h)
	}
	return all
}

// Host returns an enrolled host by its name.
func (s *State) Host(name statement.HostName) (EnrolledHost, bool) {
	h, ok := s.hosts.get(name)
	if !ok {
		return EnrolledHost{}, false
	}
	return *h, true
}

// HostOf returns the enrolled host whose identity key this is.
func (s *State) HostOf(identity statement.Key) (EnrolledHost, bool) {
	return s.Host(s.identities[identity])
}

// outcomeBefore checks whether a signed message is a retry of a message that was already handled. If so, it returns the
// original reply or refusal, and true.
func (s *State) outcomeBefore(o statement.Opened) (Outcome, error, bool) {
	if first, ok := s.outcomes[o.Hash]; ok {
		return first.Outcome, first.Refused.err(), true
	}
	h, enrolled := s.hosts.get(o.Body.Header().Host)
	switch {
	case enrolled && h.Enrolment.Hash() == o.Hash:
		return Outcome{Index: h.Index}, nil, true
	case enrolled && h.Last == o.Hash:
		return Outcome{Index: h.Reported}, nil, true
	default:
		return Outcome{}, nil, false
	}
}

func (r *storedRefusal) err() error {
	if r == nil {
		return nil
	}
	return r.Msg.Refusal(r.Kind, r.Hint)
}

// adoptionOutcome returns the original outcome for a policy revision that has already been adopted.
func (s *State) adoptionOutcome(hash statement.Hash) Outcome {
	if revision := s.chain.RevisionOf(hash); revision != 0 {
		return Outcome{Index: s.adopted[revision-1]}
	}
	return Outcome{}
}
