package fsm

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// rejection is a reviewer's answer that a user should lose a role. Brokers then refuse that role, whatever the policy
// says. Answers from before rules version 11 are not in the state, because older brokers did not keep them.
type rejection struct {
	Person statement.Person   `json:"person"`
	Role   statement.RoleName `json:"role"`
	By     statement.Person   `json:"by"`
}

func (s *State) sortedRejections() []rejection {
	return slices.SortedFunc(maps.Values(s.rejections), func(a, b rejection) int {
		return cmp.Or(cmp.Compare(a.Person, b.Person), cmp.Compare(a.Role, b.Role))
	})
}

// check returns the refusal that follows from r. The zero rejection refuses nothing. Emergency and admin roles are
// exempt, so that one reviewer's mistake cannot keep anybody from repairing a host or the cluster.
func (r rejection) check(doc *policy.Document) error {
	if role := doc.Roles[r.Role]; r.By == "" || role.Emergency || role.Admin != "" {
		return nil
	}
	return broker.Refuse(broker.Denied, "eligibility-removed", r.Person, r.Role, r.By)
}

// endRejected ends the pending requests and scheduled grants of the users whom an answer removes. A grant that has
// started runs to its end.
func (t *transition) endRejected(a statement.Attestation) {
	if t.rules < feature.BindingReviews || a.Keep {
		return
	}
	t.endBlocked(a.Person, func(r *Request) error {
		hasStarted := r.Grant != nil && r.Grant.From <= t.now
		if hasStarted || r.Body.Role != a.Role || !slices.Contains(a.People, r.Body.Person) {
			return nil
		}
		return rejection{r.Body.Person, a.Role, a.Person}.check(t.chain.Current())
	})
}

func (s *State) applyAnswer(a statement.Attestation) {
	for _, person := range a.People {
		if a.Keep {
			delete(s.rejections, personRole{person, a.Role})
		} else if s.Rules() >= feature.BindingReviews {
			s.rejections[personRole{person, a.Role}] = rejection{person, a.Role, a.Person}
		}
	}
}

// dropSettledRejections forgets a rejection if the new revision drops the review, adds the user to the role again, or
// leaves the user no way to the role.
func (s *State) dropSettledRejections(before *policy.Document) {
	doc := s.chain.Current()
	maps.DeleteFunc(s.rejections, func(_ personRole, r rejection) bool {
		isListed := func(doc *policy.Document) bool {
			return doc.Eligible(r.Person, r.Role) && s.now < cmp.Or(EligibleUntil(doc, r.Person, r.Role), broker.Never)
		}
		role := doc.Roles[r.Role]
		mayBeInGroup := len(doc.PossibleGroups(r.Person, role.AskerNames())) > 0
		return role.Review == nil || (isListed(doc) != isListed(before) && (isListed(doc) || !mayBeInGroup))
	})
}
