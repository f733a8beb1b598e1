package model

import (
	"encoding/json"
	"reflect"
	"slices"
)

// Chain is the history of the policy, from revision 1. It is never changed in place.
type Chain []*Policy

// Newest returns the revision that is in force.
func (c Chain) Newest() *Policy { return c[len(c)-1] }

// Authority says on whose signatures a revision rests.
type Authority string

// The authorities.
const (
	ByStewards   Authority = "stewards"   // enough stewards; it applies at once
	AfterDelay   Authority = "delayed"    // enough stewards; it waits for stewards.delay
	ByCustodians Authority = "custodians" // custodians instead of stewards; it waits for breakglass.delay
	ByStop       Authority = "stop"       // one steward repeats the policy; it applies at once
)

// Step is a valid next revision.
type Step struct {
	Chain Chain // with the revision at its end
	By    Authority
	Delay Seconds // how long a host must wait before it applies the revision
}

// Genesis checks the first revision, which its own stewards sign.
func Genesis(s Signed) (Chain, Reason) {
	p, why := decodePolicy(s)
	switch {
	case why != OK:
		return nil, why
	case p.Revision != 1 || p.Previous != "" || p.Stops != "":
		return nil, NotNext
	case p.countStewards(s, p.Stewards.SecondFactor) < p.Stewards.Threshold:
		return nil, TooFewStewards
	}
	return Chain{p}, OK
}

// Next checks that a revision may follow the newest one. The newest one says who must sign, and how long it waits.
func (c Chain) Next(s Signed) (Step, Reason) {
	old := c.Newest()
	next, why := decodePolicy(s)
	if why != OK {
		return Step{}, why
	}
	if next.Revision != old.Revision+1 || next.Previous != old.Hash {
		return Step{}, NotNext
	}
	step := func(by Authority, delay Seconds) (Step, Reason) {
		next.by = by
		return Step{append(slices.Clone(c), next), by, delay}, OK
	}
	if next.Stops != "" {
		if old.Stewards.Delay == 0 || old.countStewards(s) == 0 || !sameExcept(old, next, bookkeeping...) {
			return Step{}, InvalidStop
		}
		return step(ByStop, 0)
	}

	stewards := old.countStewards(s, old.Stewards.SecondFactor, next.Stewards.SecondFactor) >= old.Stewards.Threshold
	custodians := old.enoughCustodians(s)
	changesBreakglass := old.Breakglass != nil && !reflect.DeepEqual(old.Breakglass, next.Breakglass)
	switch {
	case changesBreakglass && !custodians:
		return Step{}, TooFewCustodians
	case stewards && (old.Stewards.Delay == 0 || custodians || onlyRemoves(old, next)):
		return step(ByStewards, 0)
	case stewards:
		return step(AfterDelay, old.Stewards.Delay)
	case custodians && !changesBreakglass:
		return step(ByCustodians, old.Breakglass.Delay)
	}
	return Step{}, TooFewStewards
}

// countStewards returns how many stewards signed, each with one signature that satisfies all the MFA settings.
func (p *Policy) countStewards(s Signed, factors ...string) int {
	signed := map[string]bool{}
	for _, signature := range s.Signatures {
		for _, steward := range p.Stewards.People {
			if p.lists(steward, signature.Key) && all(factors, signature.shows) {
				signed[steward] = true
			}
		}
	}
	return len(signed)
}

// enoughCustodians reports whether as many custodians signed as the policy needs.
func (p *Policy) enoughCustodians(s Signed) bool {
	signed := filter(p.custodianKeys(), func(key string) bool {
		return slices.ContainsFunc(s.Signatures, func(signature Signature) bool { return signature.Key == key })
	})
	return p.Breakglass != nil && len(signed) >= p.Breakglass.Needed
}

// decodePolicy reads a revision. A single bad signature spoils it, and a passkey cannot sign one.
func decodePolicy(s Signed) (*Policy, Reason) {
	p := &Policy{Hash: s.Hash(), payload: s.Payload}
	switch {
	case json.Unmarshal(s.Payload, p) != nil:
		return nil, Malformed
	case p.Kind != "policy":
		return nil, WrongKind
	case !all(s.Signatures, func(s Signature) bool { return s.isFor("policy") && s.Origin == "" }):
		return nil, BadSignature
	case !p.isSafe():
		return nil, UnsafePolicy
	}
	return p, OK
}

// isSafe checks the rules for a policy that other rules rely on: no threshold is zero, and no key, account or subject
// stands for two users.
func (p *Policy) isSafe() bool {
	keys := p.custodianKeys()
	var accounts, subjects []string
	for _, user := range p.People {
		keys = slices.Concat(keys, user.Keys, user.Passkeys)
		accounts = append(accounts, user.Account)
		for issuer, subject := range user.Subjects {
			if subject != "" {
				subjects = append(subjects, issuer+" "+subject)
			}
		}
	}
	for _, broker := range p.Brokers {
		if slices.Contains(keys, broker.CA) {
			return false
		}
	}
	for _, role := range p.Roles {
		if slices.Contains(role.Accounts, "breakglass") || !role.Approvals.None && role.Approvals.Count < 1 {
			return false
		}
	}
	if glass := p.Breakglass; glass != nil && (glass.Needed < min(2, len(glass.Custodians)) || glass.Needed < 1) {
		return false
	}
	return p.Stewards.Threshold >= 1 && distinct(keys) && distinct(accounts) && distinct(subjects) &&
		!slices.ContainsFunc(accounts, p.isShared)
}

func distinct(items []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(items)))) == len(items)
}
