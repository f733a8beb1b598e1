package report

import (
	"cmp"
	_ "embed"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

//go:embed reviews.html
var reviewsText string

// accessReviews shows whether the periodic reviews of eligibility were carried out. The audit log has no event for the
// start of a round, so the rounds are worked out from the policy's history, in the same way as in package alert.
type accessReviews struct {
	Rounds      []*round             `json:"rounds"`
	Without     []statement.RoleName `json:"roles_without_review"` // for all or part of the period
	AfterRemove []*grantOfRole       `json:"grants_after_remove"`
	// Incomplete is set if answers or grants from before the period may be in an archive that could not be read.
	Incomplete bool `json:"incomplete"`

	Due, Reviewed, Late, NotYetDue int      `json:"-"` // totals of the rounds' users
	Missed                         []string `json:"-"` // such as "bob for root"

	history *summary.Follower
	answers map[statement.RoleName][]*answer
	grants  map[statement.RoleName][]*grantOfRole
}

// round is one round of a role's review, as it stood at the end of the period.
type round struct {
	Role      statement.RoleName `json:"role"`
	Start     statement.Time     `json:"start"`
	Deadline  statement.Time     `json:"deadline"`
	IsOpen    bool               `json:"open"`
	Reviewers []statement.Person `json:"reviewers"`
	Silence   string             `json:"silence"`
	// ByProvider lists the eligible directory groups and workload identities.
	ByProvider  []policy.Name      `json:"groups_and_workloads"`
	Users       []statement.Person `json:"users"` // who was to be reviewed
	Answers     []*answer          `json:"answers"`
	NotReviewed []statement.Person `json:"not_reviewed"`

	previous, next statement.Time // when the neighbouring rounds begin
}

// answer is a reviewer's signed decision about some users.
type answer struct {
	Event  uint64             `json:"event"`
	At     statement.Time     `json:"at"`
	By     statement.Person   `json:"by"`
	Keep   bool               `json:"keep"`
	Users  []statement.Person `json:"users"`
	Reason string             `json:"reason"`
}

type grantOfRole struct {
	ID      broker.GrantID     `json:"grant"`
	At      statement.Time     `json:"at"`
	Role    statement.RoleName `json:"role"`
	User    statement.Person   `json:"user"`
	Removal *answer            `json:"removal"` // the last answer about the user before the grant

	event uint64
	bySSO bool
}

// add notes an answer or a grant. Events may come in any order.
func (r *accessReviews) add(ev event.Event, row summary.Event) {
	switch e := ev.(type) {
	case *event.EligibilityReviewed:
		a := summary.Body[statement.Attestation](e.Proof)
		r.answers[a.Role] = append(r.answers[a.Role], &answer{e.Index, e.At, a.Person, a.Keep, a.People, a.Reason})
	case *event.GrantOpened:
		r.grants[row.Role] = append(r.grants[row.Role],
			&grantOfRole{ID: e.Grant.ID, At: e.At, Role: row.Role, User: row.Person, event: e.Index, bySSO: row.Asker() != nil})
	}
}

// rolesFrom calls visit for each role, in each revision from the given one to the period's end.
// It passes the time during which that revision was in force.
func (p *period) rolesFrom(first uint64, visit func(*policy.Document, statement.RoleName, interval)) {
	history := p.AccessReviews.history
	for n, last := max(first, 1), history.RevisionAt(p.end()); n <= last; n++ {
		doc, known := p.chain.At(n)
		if !known {
			return
		}
		for name := range doc.Roles {
			visit(doc, name, interval{history.Adopted[n], min(cmp.Or(history.Adopted[n+1], broker.Never), p.end()+1)})
		}
	}
}

// findRounds finds the rounds that overlap the period. It returns the questions for the earlier events that they need:
// all answers of their reviewers, and the grants that put members of directory groups into a round.
func (p *period) findRounds(history *summary.Follower) (earlier []summary.Question) {
	r := &p.AccessReviews
	r.history = history
	hasReview := false
	p.rolesFrom(history.RevisionAt(p.since), func(doc *policy.Document, name statement.RoleName, _ interval) {
		switch role := doc.Roles[name]; {
		case !p.Scope.hasRole(role):
		case role.Review == nil:
			r.Without = lists.AppendNew(r.Without, name)
		default:
			hasReview = true
		}
	})
	slices.Sort(r.Without)
	if !hasReview {
		return nil
	}

	type schedule struct {
		first    statement.Time // when the first round began
		revision uint64         // the last revision so far in which the role had a review
		rounds   map[statement.Time]*round
	}
	schedules := map[statement.RoleName]*schedule{}
	p.rolesFrom(1, func(doc *policy.Document, name statement.RoleName, inForce interval) {
		review := doc.Roles[name].Review
		if review == nil {
			return
		}
		s := lists.GetOrAdd(schedules, name)
		if s.first == 0 || s.revision != doc.Revision-1 {
			*s = schedule{first: inForce.from, rounds: map[statement.Time]*round{}}
		}
		s.revision = doc.Revision
		if !p.Scope.hasRole(doc.Roles[name]) { // only now, because a role keeps its schedule when it gains a host
			return
		}
		reviewers := doc.Members(review.By)
		for _, reviewer := range reviewers {
			earlier = lists.AppendNew(earlier, summary.Question{Person: reviewer})
		}

		start := s.first.Add(max(inForce.from, p.since).Sub(s.first) / review.Every * review.Every)
		for ; start < inForce.until && p.since < inForce.until; start = start.Add(review.Every) {
			one := lists.GetOrAdd(s.rounds, start)
			r.Rounds = lists.AppendNew(r.Rounds, one)
			*one = round{Role: name, Start: start, Deadline: start.Add(review.Within), Silence: review.Silence(),
				Reviewers:  lists.AppendNew(one.Reviewers, reviewers...),
				ByProvider: lists.AppendNew(one.ByProvider, summary.EligibleByProvider(doc, name, start)...),
				previous:   start.Add(-review.Every), next: min(start.Add(review.Every), inForce.until)}
		}
	})

	slices.SortStableFunc(r.Rounds, func(a, b *round) int { return cmp.Compare(a.Role, b.Role) })
	for _, one := range r.Rounds {
		if len(policy.DirectoryGroups(one.ByProvider)) > 0 {
			earlier = append(earlier, summary.Question{Role: one.Role, Since: one.previous})
		}
	}
	return earlier
}

// everHadReviews reports whether any revision gave a role in the report's scope an access review. It does not use the
// audit log, so it also works without the archive.
func (p *period) everHadReviews() bool {
	for n := range p.chain.Ref().Revision {
		doc, _ := p.chain.At(n + 1)
		for _, role := range doc.Roles {
			if role.Review != nil && p.Scope.hasRole(role) {
				return true
			}
		}
	}
	return false
}

// finishReviews matches the answers to the rounds and to the grants. Call it after all events were added. isWhole is
// false if some earlier events could not be read.
func (p *period) finishReviews(isWhole bool) {
	r := &p.AccessReviews
	r.Incomplete = !isWhole && p.everHadReviews()
	for _, name := range lists.SortedKeys(r.answers) {
		slices.SortFunc(r.answers[name], func(a, b *answer) int { return cmp.Compare(a.Event, b.Event) })
		for _, g := range r.grants[name] {
			for _, a := range r.answers[name] {
				if a.Event < g.event && slices.Contains(a.Users, g.User) {
					g.Removal = a
				}
			}
			if g.Removal != nil && !g.Removal.Keep && p.includes(g.At) && p.Scope.hasRole(p.policyAt(g.At).Roles[name]) {
				r.AfterRemove = append(r.AfterRemove, g)
			}
		}
	}

	for _, one := range r.Rounds {
		one.IsOpen = p.end() < one.Deadline
		one.Users = p.usersOf(one)
		one.NotReviewed = one.Users
		for _, a := range r.answers[one.Role] {
			if a.At >= one.Start && a.At < one.next {
				one.Answers = append(one.Answers, a)
				rest := lists.Without(one.NotReviewed, a.Users...)
				if a.At >= one.Deadline {
					r.Late += len(one.NotReviewed) - len(rest)
				}
				one.NotReviewed = rest
			}
		}
		r.Due += len(one.Users)
		r.Reviewed += len(one.Users) - len(one.NotReviewed)
		if one.IsOpen {
			r.NotYetDue += len(one.NotReviewed)
			continue
		}
		for _, user := range one.NotReviewed {
			r.Missed = lists.AppendNew(r.Missed, string(user)+" for "+string(one.Role))
		}
	}
}

// usersOf returns the listed users who were eligible when a round began, and the members of directory groups who had a
// grant between the start of the previous round and this round's deadline.
func (p *period) usersOf(one *round) []statement.Person {
	users := p.policyAt(one.Start).EligiblePeople(one.Role, one.Start)
	for _, g := range p.AccessReviews.grants[one.Role] {
		if !g.bySSO || g.At < one.previous || g.At >= one.Deadline || slices.Contains(users, g.User) {
			continue
		}
		if doc := p.policyAt(g.At); !doc.Eligible(g.User, g.Role) && len(doc.PossibleGroups(g.User, one.ByProvider)) > 0 {
			users = append(users, g.User)
		}
	}
	slices.Sort(users)
	return users
}

func (p *period) policyAt(at statement.Time) *policy.Document {
	doc, _ := p.chain.At(p.AccessReviews.history.RevisionAt(at))
	return cmp.Or(doc, p.chain.Current())
}
