package model

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// Chain is the history of the policy, from revision 1. It is never changed in place.
type Chain []*Policy

// Newest returns the revision that is in force.
func (c Chain) Newest() *Policy { return c[len(c)-1] }

// Authority says whose signatures made a revision valid.
type Authority string

// The ways in which a revision can be authorised.
const (
	ByStewards   Authority = "stewards"   // enough stewards; it applies at once
	AfterDelay   Authority = "delayed"    // signed by enough stewards, but takes effect only after stewards.delay
	ByCustodians Authority = "custodians" // signed by custodians instead; takes effect after breakglass.delay
	ByStop       Authority = "stop"       // one steward stops a waiting revision; it applies at once
)

// Step is a valid next revision.
type Step struct {
	Chain Chain // the policy history, including the new revision
	By    Authority
	Delay Seconds // how long a host must wait before it applies the revision
}

// Genesis checks the first revision, which its own stewards sign.
func Genesis(s Signed) (Chain, Reason) {
	p, why := decodePolicy(s)
	if why != OK {
		return nil, why
	}
	if p.Revision != 1 || p.Previous != "" || p.Stops != "" {
		return nil, NotNext
	}
	if stewards, why := p.countStewards(s, p.Stewards.SecondFactor); why != OK || stewards < p.Stewards.Threshold {
		return nil, cmp.Or(why, TooFewStewards)
	}
	return Chain{p}, OK
}

// Next checks that a revision may follow the current one. The current revision determines who must sign, and the delay.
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
	// This revision cancels a delayed one. It must leave the policy unchanged. One steward's signature is enough, and
	// MFA is not required.
	if next.Stops != "" {
		if signed, _ := old.countStewards(s); signed == 0 || old.Stewards.Delay == 0 || !repeats(old, next) {
			return Step{}, InvalidStop
		}
		return step(ByStop, 0)
	}

	signed, why := old.countStewards(s, old.Stewards.SecondFactor, next.Stewards.SecondFactor)
	stewards := signed >= old.Stewards.Threshold
	custodians := old.enoughCustodians(s)
	changesBreakglass := old.Breakglass != nil && !reflect.DeepEqual(old.Breakglass, next.Breakglass)
	switch {
	case why != OK:
		return Step{}, why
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

// countStewards returns how many stewards signed, ignoring the signatures of custodians. It refuses if anyone else
// signed, or if a steward's signature does not meet all the given MFA settings.
func (p *Policy) countStewards(s Signed, factors ...string) (int, Reason) {
	signed := map[string]bool{}
	for _, signature := range s.Signatures {
		switch {
		case slices.Contains(p.custodianKeys(), signature.Key):
		case !p.listsSteward(signature.Key):
			return 0, NotAdmin
		case !all(factors, signature.shows):
			return 0, MissingMFA
		default:
			signed[p.ownerOf(signature.Key)] = true
		}
	}
	return len(signed), OK
}

// enoughCustodians reports whether as many custodians signed as the policy needs.
func (p *Policy) enoughCustodians(s Signed) bool {
	signed := filter(p.custodianKeys(), func(key string) bool {
		return slices.ContainsFunc(s.Signatures, func(signature Signature) bool { return signature.Key == key })
	})
	return p.Breakglass != nil && len(signed) >= p.Breakglass.Needed
}

// decodePolicy decodes a revision. It is invalid if any signature is bad or was made by a passkey.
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

// isSafe checks the properties of a policy that the rest of the model assumes. No required number of signatures may be
// zero, and no two users may share a key, an account or an SSO subject.
func (p *Policy) isSafe() bool {
	keys := p.custodianKeys()
	var accounts, subjects []string
	for _, user := range p.People {
		keys = slices.Concat(keys, user.Keys, user.Passkeys)
		if user.Account != "" {
			accounts = append(accounts, strings.ToLower(user.Account))
		}
		for issuer, subject := range user.Subjects {
			if subject != "" {
				subjects = append(subjects, issuer+" "+subject)
			}
		}
	}

	for _, role := range p.Roles {
		if slices.Contains(role.Accounts, "breakglass") || (!role.Approvals.None && role.Approvals.Count < 1) {
			return false
		}
	}
	if glass := p.Breakglass; glass != nil && (glass.Needed < min(2, len(glass.Custodians)) || glass.Needed < 1) {
		return false
	}

	return p.Stewards.Threshold >= 1 && distinct(keys) && distinct(accounts) && distinct(subjects) && all(p.Blockers, p.hasOnlyKeys) &&
		!slices.ContainsFunc(keys, p.isCA) && !slices.ContainsFunc(accounts, p.isShared)
}

func distinct(items []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(items)))) == len(items)
}
