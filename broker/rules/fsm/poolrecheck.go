package fsm

import (
	"maps"
	"slices"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// recheckPools drops the pool hosts that the new policy no longer admits. It blocks all other commands while it runs,
// so it verifies only the tokens that the revision may affect.
func (t *transition) recheckPools() {
	before := t.state.chain.Current()
	doc := t.chain.Current()
	if len(t.state.poolSizes) == 0 || poolRulesOf(before) == poolRulesOf(doc) {
		return
	}

	isUnaffected := map[statement.PoolName]func(*EnrolledHost) bool{}
	for name := range t.state.poolSizes {
		isUnaffected[name] = unaffectedHosts(t.state.chain, doc, name)
	}

	for h := range t.state.hosts.values() {
		if h.Pool == "" || isUnaffected[h.Pool](h) {
			continue
		}
		if _, err := hostverify.VerifyToken(t.chain, bodyOf[statement.Enrolment](h.Enrolment).Token); err != nil {
			t.addEvent(&event.HostDropped{Host: h.Name, Identity: h.Identity, Pool: h.Pool,
				Why: t.reasonFor(err)})
		}
	}
}

// poolRulesOf returns a hash of the policy sections that determine which hosts a pool admits.
func poolRulesOf(doc *policy.Document) statement.Hash {
	return digestOf([]any{doc.Pools, doc.Machines, doc.Issuers})
}

// unaffectedHosts returns a function that reports whether the next revision is certain to keep a host in its pool. Such
// a host can skip the full check in poolenrol.CheckMember. For this shortcut to be safe, it must compare every policy
// setting that CheckMember reads.
func unaffectedHosts(chain policy.Chain, next *policy.Document, name statement.PoolName) func(*EnrolledHost) bool {
	old := chain.Current().Pools[name]
	pool, listed := next.Pools[name]
	if !listed || pool.By != old.By || (pool.By != "" && !admitsSameInstances(chain, next, name)) {
		return func(*EnrolledHost) bool { return false }
	}

	isRenamed := pool.Names != old.Names
	isNarrowed := slices.ContainsFunc(old.Networks, func(n string) bool { return !slices.Contains(pool.Networks, n) })
	isOutside := func(address string) bool { return !pool.HasAddress(poolenrol.IPOf(address)) }
	return func(h *EnrolledHost) bool {
		switch {
		case h.TokenKey == "", isRenamed && !pool.Names.Matches(string(h.Name)),
			isNarrowed && slices.ContainsFunc(h.Addresses, isOutside):
			return false
		case pool.By == "":
			return slices.Contains(pool.Keys, h.TokenKey)
		}
		return policy.CheckKeyOwner(next, pool.By, h.TokenKey) == nil
	}
}

// admitsSameInstances reports whether the next revision accepts the same cloud instance tokens for a pool as the
// current one.
func admitsSameInstances(chain policy.Chain, next *policy.Document, name statement.PoolName) bool {
	before := chain.Current()
	old := before.Pools[name]
	pool := next.Pools[name]
	was := before.Machines[pool.By]
	machine, listed := next.Machines[pool.By]
	return listed && pool.Names == old.Names && pool.Instance == old.Instance && machine.Issuer == was.Issuer &&
		maps.Equal(machine.Claims, was.Claims) && next.Issuers[machine.Issuer].URL == before.Issuers[was.Issuer].URL
}

// signingKeyOf returns the SSH key that signed a proof, or "" for another kind of key. Decide must already have
// verified the proof's single signature.
func signingKeyOf(p statement.Proof) statement.Key {
	if len(p.Signatures) != 1 {
		return ""
	}
	signature, err := sshsig.ParseSignature(p.Signatures[0])
	if err != nil || signature.Signature.Format == statement.PasskeyFormat {
		return ""
	}
	key, err := statement.KeyOf(signature.PublicKey)
	if err != nil {
		return ""
	}
	return key
}
