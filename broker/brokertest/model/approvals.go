package model

import (
	"cmp"
	"slices"
	"strings"
)

// approval is a signed approval that counts for a request, together with its signer. It can be used only between the
// message's creation (Created) and its expiry (NotAfter).
type approval struct {
	*message
	by actor
}

func (a approval) byPasskey() bool { return a.signature.Origin != "" }

// checkDecision returns a refusal if a decision, such as a denial, makes the whole grant proof invalid. It does not
// check that the signer is an approver. That is safe because a decision that denies or narrows a request can only take
// access away.
func (c Chain) checkDecision(r request, d *message) Reason {
	switch why := c.checkHeader(d, "decision"); {
	case why != OK:
		return why
	case d.Request != r.hash || d.Created > r.Expires:
		return InvalidDecision
	case d.Verdict != "approve":
		return Denied
	case d.Duration > r.Duration || (len(r.Labels) == 0 && !subset(d.Hosts, r.Hosts)):
		return InvalidDecision
	}
	return OK
}

// approvals returns the decisions that count, the earliest first. The others are ignored.
func (c Chain) approvals(r request, decisions []*message, published Published) (counted []approval) {
	for _, d := range decisions {
		by, why := c.identify(d, published)
		a := approval{d, by}
		switch {
		case why != OK, by.machine, by.isSame(r.by), r.mayCountTwice(by):
		case !slices.ContainsFunc(r.role.parts(), func(part Part) bool { return r.mayFill(a, part) }):
		case a.byPasskey() && r.role.Passkeys == 0:
		case r.role.ApproverReason && strings.TrimSpace(d.Reason) == "":
		case r.role.checkMFA(r.role.Factors.Approve, by, d.signature, max(d.Created, r.Created)) != OK:
		default:
			counted = append(counted, a)
		}
	}
	slices.SortStableFunc(counted, func(a, b approval) int { return cmp.Compare(a.Created, b.Created) })
	return counted
}

func (r Role) parts() []Part { return append([]Part{r.Approvals.Part}, r.And...) }

// mayFill reports whether an approval can count for a group of approvers. The signer must be in that group, or be a
// fallback approver who signed after the fallback's delay.
func (r request) mayFill(a approval, part Part) bool {
	return r.policy.isAmong(a.by, part.From...) || slices.ContainsFunc(r.role.Fallback,
		func(f Fallback) bool { return a.Created-r.Created >= f.After && r.policy.isAmong(a.by, f.From...) })
}

// seats lists the approvals that the request needs. Each entry, or seat, is the group that must give that approval. For
// example, a group that must give two approvals appears twice.
func (r request) seats() (seats []Part) {
	if r.active || r.role.needsNoApproval() {
		return nil
	}
	for _, part := range r.role.parts() {
		for range part.Count {
			seats = append(seats, part)
		}
	}
	return seats
}

// quorum returns the earliest time at which the request has all the approvals that it needs, and the approvals that
// were used.
func (r request) quorum(approvals []approval) (at Time, seated []approval, complete bool) {
	seats := r.seats()
	if len(seats) == 0 {
		return 0, nil, true
	}
	for _, last := range approvals {
		at := last.Created
		valid := filter(approvals, func(a approval) bool { return a.Created <= at && at <= a.NotAfter })
		if seated := r.fill(seats, valid, nil); seated != nil {
			return at, seated, true
		}
	}
	return 0, nil, false
}

// fill assigns one of the candidates to each approval that the role requires (seats), by backtracking. The "seated"
// argument holds the assignments so far. It returns nil if there is no solution.
//
// All chosen approvals must be from different users, and the role limits how many may be signed with a passkey.
func (r request) fill(seats []Part, candidates, seated []approval) []approval {
	if len(filter(seated, approval.byPasskey)) > r.role.Passkeys {
		return nil
	}
	if len(seated) == len(seats) {
		return seated
	}

	for _, a := range candidates {
		if r.mayFill(a, seats[len(seated)]) {
			others := filter(candidates, func(b approval) bool { return !b.by.isSame(a.by) })
			if full := r.fill(seats, others, append(slices.Clone(seated), a)); full != nil {
				return full
			}
		}
	}
	return nil
}
