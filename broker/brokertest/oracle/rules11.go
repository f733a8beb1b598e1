package oracle

// This file models what rules version 11 added: binding answers in eligibility reviews, and returning user names.

// rulesBindingReviews is the first rules version under which a reviewer's answer changes what brokers grant.
const rulesBindingReviews = 11

// Reviewed is the standing of one listed user in one role that no SSO group is eligible for.
type Reviewed struct {
	IsListed, HasReview, IsExempt bool // an emergency role or an admin role is exempt
	isRemoved                     bool
}

// Answer returns the standing after a reviewer's answer, and whether brokers accept that answer.
func (r Reviewed) Answer(keep bool, rules int) (Reviewed, bool) {
	if !r.IsListed || !r.HasReview {
		return r, false
	}
	r.isRemoved = !keep && rules >= rulesBindingReviews
	return r, true
}

// Revised returns the standing under the next revision, whose settings are in next.
func (r Reviewed) Revised(next Reviewed) Reviewed {
	next.isRemoved = r.isRemoved && next.IsListed && next.HasReview
	return next
}

// MayRequest reports whether brokers accept the user's request for the role.
func (r Reviewed) MayRequest() bool { return r.IsListed && (r.IsExempt || !r.isRemoved) }

// rulesCheckingReturns is the first rules version under which a returning name can lose its TOTP secret.
const rulesCheckingReturns = 11

// Name is a user name over time.
type Name struct {
	HasTOTP  bool
	isListed bool
	keys     map[string]bool // the keys that it has had since it was last added
}

// Revised returns the name under a revision that lists it with this key, or that does not list it if key is "".
func (n Name) Revised(key string, rules int) Name {
	isAdded := !n.isListed && key != ""
	if isAdded && !n.keys[key] && rules >= rulesCheckingReturns {
		n.HasTOTP = false
	}
	if isAdded {
		n.keys = map[string]bool{}
	}
	n.isListed = key != ""
	if n.isListed {
		n.keys[key] = true
	}
	return n
}
