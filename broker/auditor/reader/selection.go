package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Selection runs a query against the audit log. It proves that every event that it reads is covered by a broker's
// signed checkpoint. Unlike "pim-ssh audit verify", it does not replay the brokers' decisions.
//
// The methods Answer and EachVerified also check the signatures of users and hosts. The methods Each and Grants do not.
//
// The brokers' indexes only suggest which events to read, and the Selection itself decides whether each one matches. So
// a broker cannot add an event to the result, and an event stays hidden only if every broker omits it.
type Selection struct {
	summary.Question
	NoIndex bool // scan the log instead of using the brokers' indexes
	Late    bool // makes the Each method include reports from the period that were logged after it

	// AnswerSince is what Since will be set to between EachVerified and Answer, if it will be raised. The two then still
	// share one pass over the log.
	AnswerSince statement.Time

	NoCommands   bool // makes the Grants method count sudo runs without listing them, to save memory
	Ungranted    bool // makes the Grants method also list the requests that never became grants
	groupReports int  // tests set it to override the constant groupReports
	// CountsHost makes the Grants method count only the activity on some hosts. It may be nil.
	CountsHost func(statement.HostName) bool

	logs       *Logs
	log        Log
	auditLog   *tiles.Reader
	indexes    *indexes // nil if no index is used
	chain      policy.Chain
	now        statement.Time
	enrolments *accesscheck.Log // of every host; set by readEnrolments
	// index looks up the events to read; nil if no index is used.
	index  indexFunc
	across *acrossIndex // nil if there is no archive

	// These caches are shared with the copies that the ask method makes.
	members       *membership
	knownRestores *knownRestores
	scanned       *[]event.Event         // the outline of the whole log, once it has been read without an index
	revisions     map[uint64]event.Event // the PolicyAdopted events that the skim method has read, by index

	statuses hostStatuses // the hosts' statuses, fetched before the log was read
	prepared *grantList   // what EachVerified has collected for Answer; may be nil
	missing  *grantFinder // finds grants that the log lacks; set by the last call of the Grants method

	// Grants that were revoked or returned before the queried period, but would otherwise have lasted into it. They are
	// not in the result of the Grants method.
	endedEarly []*summary.Access
}

// Open compares the logs, and chooses the one to read. Call it before any other method.
func (s *Selection) Open(ctx context.Context, l *Logs) error {
	if err := CheckID(s.ID); err != nil {
		return err
	}

	s.statuses = l.fetchStatuses(ctx)
	r, err := l.agreed(ctx)
	if err != nil {
		return err
	}

	s.logs = l
	s.log = r
	s.auditLog = &tiles.Reader{Source: r.Source, Head: r.Signed.LogHead}
	s.chain = l.config.Chain()
	s.now = l.config.clock()
	s.makeCaches()
	if r.index != nil && !s.NoIndex {
		s.indexes = l.indexesFor(r)
		s.index = s.indexes.next
		r.index = s.indexes.next
	}
	if r.dropped.size != nil {
		s.across = &acrossIndex{auditLog: r}
	}

	if err := s.checkNames(); err != nil || r.dropped.Size == 0 {
		return err
	}
	p, err := s.plan() // find out now whether the archive is needed, and whether it can be read
	if err == nil && p.index == nil && s.Since == 0 {
		_, err = s.leaf(0)
	}
	return err
}

func (s *Selection) makeCaches() {
	s.members = newMembership(s)
	s.scanned = new([]event.Event)
	s.revisions = map[uint64]event.Event{}
	s.knownRestores = &knownRestores{start: s.auditLog.Head.Size}
}

// Basis says which audit log, and which brokers, an answer is based on.
type Basis struct {
	statement.LogHead
	Brokers []string // the brokers that have signed all of these events
	Indexes []string // the brokers whose indexes chose the events to read; nil if the log was scanned
}

// Basis returns the audit log and the brokers on which the answers so far are based.
func (s *Selection) Basis() Basis {
	b := Basis{LogHead: s.auditLog.Head, Indexes: s.indexes.brokers()}
	for _, r := range s.logs.reaching(b.Size) {
		b.Brokers = append(b.Brokers, string(r.Signed.Broker))
	}
	return b
}

// withQuery returns a copy of s that runs a different query against the same log.
func (s *Selection) withQuery(q summary.Question) *Selection {
	other := *s
	other.Question = q
	other.Ungranted = false
	other.CountsHost = nil
	return &other
}

// CheckID checks that an ID has the syntax of a grant ID, or of the ID of a break-glass or console session. An empty ID
// passes too.
func CheckID(id string) error {
	if id == "" {
		return nil
	}
	if !summary.IsBreakglass(id) {
		return client.CheckID(id)
	}
	session, host, _ := strings.Cut(id, "@")
	if _, err := statement.ParseHostName(host); err != nil || strings.Trim(session[len("e-"):], "0123456789") != "" {
		return &broker.Error{Kind: broker.Invalid, Hint: "pim-ssh audit grants", Err: client.ErrArgument,
			Msg: fmt.Sprintf("%.80q is not the id of a break-glass or console session: expected e-N@HOST", id)}
	}
	return nil
}

// checkNames refuses a user or role that no revision ever had. Otherwise a typo would look like proof that nothing
// happened.
func (s *Selection) checkNames() error {
	hasPerson := s.Person == ""
	hasRole := s.Role == ""
	for doc := range s.chain.Versions(1, policy.TopicRole(s.Role), policy.TopicUser(s.Person), policy.TopicBreakglass, policy.TopicIssuers) {
		_, isRole := doc.Roles[s.Role]
		_, isCustodian := doc.Custodians()[policy.CustodianName(s.Person)]
		hasRole = hasRole || isRole
		hasPerson = hasPerson || isCustodian || len(doc.People[s.Person].Keys) > 0 || doc.Machines[s.Person].Issuer != "" ||
			(s.Person.FromDirectory() && len(doc.Issuers) > 0)
		if hasPerson && hasRole {
			break
		}
	}

	switch {
	case !hasPerson:
		return broker.Refusef(broker.Missing, "pim-ssh policy show", "no such user in any policy revision: %s", s.Person)
	case !hasRole:
		roles := text.Strings(lists.SortedKeys(s.chain.Current().Roles))
		guess := ""
		if near, found := text.Nearest(string(s.Role), roles); found {
			guess = ": did you mean " + near + "?"
		}
		return broker.Refusef(broker.Missing, "pim-ssh policy show", "no such role in any policy revision: %s%s", s.Role, guess)
	}
	return nil
}

// Each calls take with each matching event and its summary, in order, until take returns an error. If an event is a
// batch of host reports, take is called once for each matching report.
func (s *Selection) Each(take func(event.Event, summary.Event) error) error {
	return s.each(nil, nil, take)
}

// each implements Each. isNeeded selects the events whose signatures take will verify, and may be nil. If list is
// not nil, it is given all the events that the Grants method would read.
func (s *Selection) each(isNeeded func(event.Event) bool, list *grantList, take func(event.Event, summary.Event) error) error {
	p, err := s.plan()
	if err != nil {
		return err
	}
	p.withPolicies = true
	// When scanning without an index, stop at the end of the period. A query for one host is an exception. It must find
	// that host's enrolment, which may come after the period.
	maySkip := p.index == nil && s.Host == "" && list == nil
	if maySkip && !s.Late {
		p.stop = p.end
	}
	// When scanning without an index, skip the events that are too old to belong to any grant in the period. A query
	// for one host is an exception. It needs that host's labels, which may have been set long ago.
	if maySkip && s.Since != 0 {
		if p.start, err = s.firstAt(max(1, s.Since.Add(-policy.MaxWindow-statement.Day)), 0); err != nil {
			return err
		}
	}

	found := false
	next := p.First
	follow := func(f *summary.Follower) error {
		return s.readVerifyingAhead(p, isNeeded, func(e event.Event) error {
			whole, complete := f.Row(e)
			if list != nil {
				list.add(e, whole)
			}
			if whole.Index < next {
				return nil
			}
			for row := range whole.Each {
				switch {
				case row.Index >= p.end && !(s.Late && s.Overlaps(row.When(), row.When())):
					continue
				case !complete && p.start > 0:
					return errReadEarlier
				case !f.Fits(s.Question, row):
					return nil
				}
				found = true
				next = row.Index + 1
				if err := take(e, row); err != nil {
					return err
				}
			}
			return nil
		})
	}

	f := summary.NewFollower(s.chain)
	if list != nil {
		f = list.follower
	}
	if err = follow(f); errors.Is(err, errReadEarlier) {
		f = summary.NewFollower(s.chain)
		p.start = 0
		err = follow(f)
	}
	if err != nil || found {
		return err
	}
	return s.checkEmpty(f)
}

var errReadEarlier = errors.New("an event refers to one before the first that was read")

// bundleCacheSize is how many bytes of the log stay in memory once grants are listed. Verifying them returns to the
// same bundles: for the grants' own events, for their hosts' reports, and in each search by time.
const bundleCacheSize = 40 << 20

// Grants returns the matching grants and break-glass or console sessions that were open in the period, oldest first. If
// the question has an ID, it returns only that one.
func (s *Selection) Grants() ([]*summary.Access, error) {
	s.auditLog.CacheSize = bundleCacheSize
	list, err := s.readGrants()
	if err != nil {
		return nil, err
	}
	s.missing = list.missing
	if err := s.addMisdated(list.sum); err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(list.sum.Answer(list.follower, s.now), s.wasOnFormerHost)
	s.endedEarly = list.sum.EndedEarly(list.follower)
	switch {
	case s.ID != "" && len(found) == 0:
		return nil, s.explainMissing()
	case s.ID != "" && found[0].ID != found[len(found)-1].ID:
		return nil, broker.Refusef(broker.Conflict, "type more of the id", "%s could be %s or %s", s.ID, found[0].ID,
			found[len(found)-1].ID)
	case len(found) == 0:
		return nil, s.checkEmpty(list.follower)
	}
	return found, nil
}

// wasOnFormerHost reports whether a session has no end only because its host was removed before the period. It would
// otherwise make every later period incomplete.
func (s *Selection) wasOnFormerHost(a *summary.Access) bool {
	if a.State != summary.BreakglassOpen {
		return false
	}
	events, _ := s.members.of(a.Hosts[0]) // after an error, the session stays in the answer
	return slices.ContainsFunc(events, func(e event.Event) bool {
		removed, isRemoval := e.(*event.HostRemoved)
		return isRemoval && removed.Index > a.Events[0] && removed.At < s.Since
	})
}

// explainMissing returns an error that says whether the ID is not in the audit log at all, or is excluded by the other
// filters.
func (s *Selection) explainMissing() error {
	alone := s.withQuery(summary.Question{ID: s.ID})
	if alone.Question == s.Question {
		return broker.Refusef(broker.Missing, "pim-ssh audit grants", "no such grant or break-glass session in the audit log: %s", s.ID)
	}
	found, err := alone.Grants()
	if err != nil {
		return err
	}
	a := found[0]
	return broker.Refusef(broker.Missing, "omit --host, --user, --role, --since and --until", "the filters exclude %s, which is "+
		"on %s from %s",
		s.ID, summary.Some(a.Scope(), ","), a.From)
}

// checkEmpty is called when a query matches nothing. It returns an error if the query names a host or an SSO user that
// the audit log has never seen, which suggests a typo. The policy cannot be used for this check, because it lists
// neither.
func (s *Selection) checkEmpty(f *summary.Follower) error {
	if s.Host != "" && !f.Knows(s.Host) {
		return broker.Refusef(broker.Missing, "pim-ssh host list", "no host named %s was ever enrolled", s.Host)
	}

	if !s.Person.FromDirectory() {
		return nil
	}
	p, err := s.withQuery(summary.Question{Person: s.Person}).plan()
	if err == nil {
		err = s.read(p, func(e event.Event) error {
			if slices.Contains(summary.Of(e).People(), s.Person) {
				return errEnough
			}
			return nil
		})
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return cmp.Or[error](err, broker.Refusef(broker.Missing, "pim-ssh audit list", "the audit log has no events by or about %s", s.Person))
}
