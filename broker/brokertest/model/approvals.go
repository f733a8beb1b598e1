package model

import (
	"cmp"
	"slices"
	"strings"
)

// approval is a decision that counts towards the quorum, from its created to its not_after.
type approval struct {
	*message
	by actor
}

func (a approval) byPasskey() bool { return a.signature.Origin != "" }

// checkDecision says whether a decision invalidates the grant proof that contains it. Such a decision, like one that
// narrows the request, only takes access away, so it does not matter who signed it.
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

// mayFill reports whether an approval can count for a part. A fallback approver can count for any.
func (r request) mayFill(a approval, part Part) bool {
	return r.policy.isAmong(a.by, part.From...) || slices.ContainsFunc(r.role.Fallback,
		func(f Fallback) bool { return a.Created-r.Created >= f.After && r.policy.isAmong(a.by, f.From...) })
}

// seats returns one entry for each approval that the request needs: the part of the quorum that it must come from.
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

// quorum returns the first moment at which the quorum is complete, and one approval for each seat.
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

// fill assigns approvals to the seats by backtracking, and returns nil if that is impossible. Each seat needs a
// different user, and at most role.Passkeys may use a passkey.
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
