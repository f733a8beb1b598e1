package generate

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// TimeFlaws test that each time limit is measured from the right moment. They put a delay between two moments that are
// normally almost equal, such as when a user logs in and when their SSO token is issued.
//
// Most of these flaws apply only to some policies, so tests should pick them more often than the other Flaws.
var TimeFlaws = slices.Concat(gapFlaws(), standInFlaws, []Flaw{
	approvalFlaw("repeated, at any time and for any time", always, func(d *Deployment, p *Plan, _ *Approval) {
		for _, a := range some(d.Rand, d.Rand.IntN(3), p.Approvals...) {
			p.Approvals = append(p.Approvals, d.approval(p, a.By.clone(), a.Decision.Created))
		}
		for _, m := range p.messages(statement.KindDecision) {
			m.moveTo(p.Request.Created.Add(Pick(d.Rand, 0, step-1, step, 2*step, 3*step)))
			m.Head.NotAfter = m.Head.Created.Add(Pick(d.Rand, 1, step, hour))
		}
	}),
})

// A gap is a place where a delay can be inserted when an SSO user makes a message, such as between logging in and
// getting the token. The open function inserts the delay.
type gap struct {
	name string
	open func(p *Plan, m Message, length statement.Seconds)
}

var gaps = []gap{
	{"login and token", func(_ *Plan, m Message, length statement.Seconds) {
		m.By.Token.Issued = m.Head.Created
		m.By.Token.Authenticated = m.Head.Created.Add(-length)
	}},
	{"token and signature", func(_ *Plan, m Message, length statement.Seconds) {
		m.By.Token.date(m.Head.Created.Add(-length))
	}},
	{"signature and requested start", func(p *Plan, m Message, length statement.Seconds) {
		m.By.Token.date(m.Head.Created)
		p.Request.At = m.Head.Created.Add(length)
	}},
}

// A sessionLimit is one of the policy's limits on how old an SSO login may be. Its length function returns the maximum
// age for a given role and message, or zero if this limit does not apply.
type sessionLimit struct {
	kind   statement.Kind
	name   string
	length func(d *Deployment, role policy.Role, m Message) statement.Seconds
}

var sessionLimits = []sessionLimit{
	requesterFresh("with approval", waits),
	requesterFresh("without approval", func(role policy.Role) bool { return role.Approvals.None }),
	requesterFresh("in an emergency", func(role policy.Role) bool { return role.Emergency }),
	{statement.KindDecision, "fresh", func(_ *Deployment, role policy.Role, _ Message) statement.Seconds {
		return when(role.Factors.Approve == policy.SignInFactor, role.Factors.Fresh)
	}},
	sessionLasts(statement.KindRequest, "with", true), sessionLasts(statement.KindRequest, "without", false),
	sessionLasts(statement.KindDecision, "with", true), sessionLasts(statement.KindDecision, "without", false),
}

func requesterFresh(situation string, holds func(policy.Role) bool) sessionLimit {
	return sessionLimit{statement.KindRequest, "fresh " + situation,
		func(_ *Deployment, role policy.Role, _ Message) statement.Seconds {
			return when(holds(role) && role.Factors.Ask == policy.SignInFactor, role.Factors.Fresh)
		}}
}

func sessionLasts(kind statement.Kind, situation string, hasMFA bool) sessionLimit {
	return sessionLimit{kind, "lasts " + situation + " second_factor",
		func(d *Deployment, _ policy.Role, m Message) statement.Seconds {
			return when(len(d.issuerOf(m).SecondFactor) > 0 == hasMFA, d.lasts(m))
		}}
}

// gapFlaws tests every limit on an SSO login's age (sessionLimits) with a delay in every possible place (gaps). The
// delay is either exactly the limit, or one second more.
func gapFlaws() (flaws []Flaw) {
	for _, limit := range sessionLimits {
		for _, g := range gaps {
			name := string(limit.kind) + ": " + limit.name + ", between " + g.name
			flaws = append(flaws, Flaw{name, func(d *Deployment, p *Plan) bool {
				for _, m := range p.messages(limit.kind) {
					if !hasUserToken(m.By) {
						continue
					}
					if length := limit.length(d, d.role(p), m); length > 0 {
						g.open(p, m, length+Pick[statement.Seconds](d.Rand, 0, 1, 1, 1))
						return true
					}
				}
				return false
			}})
		}
	}
	return flaws
}

// standInFlaws test roles that need approvals from two groups, when nobody from the second group approves. A "stand-in"
// approves instead: a member of the first group who is also a fallback approver.
//
// The stand-in's approval must count for the second group only if it was made after the fallback's delay, and has not
// expired.
var standInFlaws = []Flaw{
	standInFlaw("stand-in before the fallback's time, the others after it", func(s standIn) {
		s.approve(s.early, s.user)
		s.approve(s.late, s.others...)
	}),
	standInFlaw("stand-in approves again at the fallback's time", func(s standIn) {
		s.approve(s.early, s.user)
		s.approve(s.early, s.others...)
		s.approve(s.late, s.user)
	}),
	standInFlaw("stand-in's second approval expires before the others come", func(s standIn) {
		s.approve(s.early, s.user)
		s.approve(s.late, s.user)
		s.p.Approvals[1].Decision.NotAfter = s.late.Add(1)
		s.approve(s.late.Add(2), s.others...)
	}),
}

type standIn struct {
	d           *Deployment
	p           *Plan
	user        statement.Person
	others      []statement.Person // approvers other than the stand-in; enough to satisfy the first group
	early, late statement.Time     // A time before the stand-in may act as a fallback approver, and the time from which they may.
}

func (s standIn) approve(at statement.Time, users ...statement.Person) {
	for _, user := range users {
		s.d.addApproval(s.p, []policy.Name{policy.Name(user)}, at)
	}
}

func standInFlaw(name string, apply func(standIn)) Flaw {
	return Flaw{"decision: " + name, func(d *Deployment, p *Plan) bool {
		role := d.role(p)
		if len(p.Approvals) == 0 || len(role.And) != 1 {
			return false
		}

		mayStandIn := func(user statement.Person) (after statement.Seconds) {
			for _, f := range role.Fallback {
				if slices.Contains(d.doc().Members(f.From), user) && (after == 0 || f.After < after) {
					after = f.After
				}
			}
			return after
		}

		users := without(onlyInFirstPart(d.doc(), role), p.Requester.Person)
		others := only(users, func(user statement.Person) bool { return mayStandIn(user) == 0 })
		user := Pick(d.Rand, only(users, func(user statement.Person) bool { return mayStandIn(user) > 0 })...)
		if user == "" || len(others) < role.Approvals.Count {
			return false
		}

		late := p.Request.Created.Add(mayStandIn(user))
		p.Approvals = nil
		apply(standIn{d, p, user, some(d.Rand, role.Approvals.Count, others...),
			Pick(d.Rand, p.Request.Created, late-1), late})
		return true
	}}
}

// onlyInFirstPart returns the users who are in a role's first group of approvers, but not in its second.
func onlyInFirstPart(doc *policy.Document, role policy.Role) []statement.Person {
	second := doc.Members(role.And[0].From)
	return only(doc.Members(role.Approvals.From), func(user statement.Person) bool {
		return !slices.Contains(second, user)
	})
}
