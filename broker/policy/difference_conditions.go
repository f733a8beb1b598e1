package policy

import (
	"fmt"
	"strings"

	"pim-ssh/broker/statement"
)

// conditions reports changes of the fields that came with versions 2 and 4 of documents.
func (c *changes) conditions(name statement.RoleName, before, after Role) {
	c.changedOrRemoved(name, "opens without approval for", "is not opened without approval any more",
		openingKeys(before), openingKeys(after))
	c.changedOrRemoved(name, "alarms when it opens, and then", "is no emergency role any more", emergency(before),
		emergency(after))
	c.changedOrRemoved(name, "takes approvals", "takes approvals from nobody else", fallbacks(before.Fallback),
		fallbacks(after.Fallback))
	c.changedOrRemoved(name, "asks requesters for", "asks requesters for no second factor", factor(before.Factors.Ask),
		factor(after.Factors.Ask))
	c.changedOrRemoved(name, "asks approvers for", "asks approvers for no second factor",
		factor(before.Factors.Approve), factor(after.Factors.Approve))
	c.changedOrRemoved(name, "lets one code serve for", "wants a new code every time", duration(before.Factors.Fresh),
		duration(after.Factors.Fresh))
	c.changedOrRemoved(name, "wants reasons of at least so many characters:", "takes reasons of any length",
		number(before.ReasonLeast), number(after.ReasonLeast))
	c.changedOrRemoved(name, "wants its approvers to give", "takes approvals without a reason",
		wordIf(before.ApproverReason, "a reason"), wordIf(after.ApproverReason, "a reason"))
	c.changedOrRemoved(name, "wants a ticket such as", "takes any ticket, or none", before.Ticket, after.Ticket)
	c.changedOrRemoved(name, "gives each person at most", "has no budget any more", budget(before.Budget),
		budget(after.Budget))
	c.changedOrRemoved(name, "is for", "is for any hour", hours(before.Hours), hours(after.Hours))
	c.changedOrRemoved(name, "is for people in", "is for people anywhere", list(before.Networks), list(after.Networks))
	c.changedOrRemoved(name, "asks the hook", "asks no hook", hook(before.Hook), hook(after.Hook))
	c.changedOrRemoved(name, "on a host with another way to privilege",
		"no longer ends on a host with another way to privilege",
		onFinding(before.OnFinding), onFinding(after.OnFinding))
	c.onAlert(name, before, after)
	c.changedOrRemoved(name, "has its eligibility reviewed", "has no review of eligibility", before.Review.text(),
		after.Review.text())
}

// changedOrRemoved reports a changed field of a role; if the field is empty now, in the words of removedText.
func (c *changes) changedOrRemoved(role statement.RoleName, what, removedText, before, after string) {
	if before != "" && after == "" {
		c.add("%s %s%s", role, removedText, was(before))
		return
	}
	c.changed(role, what, before, after)
}

func wordIf(is bool, word string) string {
	if is {
		return word
	}
	return ""
}

// openingKeys says which keys open the role without approval.
func openingKeys(r Role) string {
	switch {
	case !r.NeedsNoApproval():
		return ""
	case r.NeedsTouch():
		return "a security key's touch only"
	}
	return "any key"
}

func onFinding(written OnFinding) string {
	if written == OnFindingWithhold {
		return "ends, and starts nothing"
	}
	return string(written)
}

func emergency(r Role) string {
	if !r.Emergency {
		return ""
	}
	return "its approvers review it"
}

func fallbacks(all []Fallback) string {
	var words []string
	for _, f := range all {
		words = append(words, "after "+duration(f.After)+" also from "+list(f.From))
	}
	return strings.Join(words, ", ")
}

func factor(kind FactorKind) string {
	switch kind {
	case NoFactor:
		return ""
	case SecurityKey:
		return "a security key with touch and verification"
	case TOTP:
		return "a totp code"
	}
	return string(kind)
}

func budget(b Budget) string {
	if b == (Budget{}) {
		return ""
	}
	return duration(b.Time) + " per " + duration(b.Per)
}

func hours(h *Hours) string {
	if h == nil {
		return ""
	}
	return h.String()
}

func hook(h *Hook) string {
	if h == nil {
		return ""
	}
	return fmt.Sprintf("%s, which answers with the key %s", h.URL, describeKey(h.Key))
}

// quorum lists the approvals that a request needs.
func quorum(r Role) string {
	words := approvals(r.Approvals)
	for _, part := range r.And {
		words += " and " + approvals(Approvals{Count: part.Count, From: part.From})
	}
	if r.Emergency && words != "" {
		words += ", afterwards"
	}
	return words
}

func approvals(a Approvals) string {
	switch {
	case a.None && a.Count == 0 && len(a.From) == 0:
		return "no approval"
	case !a.None && a.Count == 0 && len(a.From) == 0:
		return ""
	}
	words := count(a.Count, "approval") + " from " + list(a.From)
	if a.None {
		words += " or none"
	}
	return words
}
