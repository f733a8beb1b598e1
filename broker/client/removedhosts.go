package client

import (
	"cmp"
	"slices"

	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// The client keeps the removals that it has verified. Brokers forget a removal after a month, but a pool's host can sign
// new enrolments indefinitely.
//
// Any number of pool hosts can be removed, so their oldest removals are pruned. A machine always gets its token before
// it is removed, so one rule can stand in for all pruned removals: an unknown pool host needs a token that is newer
// than the last of them.

// A removal is pruned only when both the count and the age limit are exceeded, because pruning also locks out a genuine
// host that returns to its pool with an equally old token.
const (
	keptPoolRemovals = 2000
	poolRemovalKept  = 30 * statement.Day
)

// addRemoval verifies a removal that a broker shows, and applies it.
func (m *hostMerge) addRemoval(proof statement.Proof) {
	named := removalIn(proof)
	host, isKnown := m.known[named.Name]
	isEnrolled := isKnown && host.removal == nil
	isThisMachine := isEnrolled && host.Enrolment.Identity == named.Identity
	if !isThisMachine && hoststore.Removals.Get(m.store, named.Identity) != nil {
		return
	}

	signed, err := signedRemoval(m.chain, proof)
	if err == nil {
		err = m.checkNewStatement(signed)
	}
	switch {
	case err == nil:
		m.applyRemoval(&proof)
	case isThisMachine, isEnrolled && signed.signer.Key == "":
		m.reject("ignoring a removal of %s, reported by a broker: %s", named.Name, err)
	default:
		m.fetchAgain(named.Name)
	}
}

// applyRemoval saves a verified removal. If the machine is known, it also saves how custodians can reach it.
func (m *hostMerge) applyRemoval(proof *statement.Proof) {
	r := removalIn(*proof)
	m.hasNewRemoval = true
	hoststore.Removals.Put(m.store, r.Identity, proof)

	former := hoststore.Former{Identity: r.Identity, By: r.Person, At: r.Created, Why: r.Why, Revision: r.Policy.Revision}
	if host := m.known[r.Name]; host.Enrolment.Identity == r.Identity {
		host.removal = proof
		m.known[r.Name] = host
		former.Pool = host.Token.Pool
		former.Labels = host.Token.Labels
		former.Addresses = host.Token.Addresses
		former.Keys = host.Keys
		issued := issuedAt(m.chain.Current(), host.verified)
		if former.Pool != "" && issued > hoststore.RemovedTokens.Get(m.store, r.Name) {
			hoststore.RemovedTokens.Put(m.store, r.Name, issued)
		}
	}

	if former.At >= hoststore.FormerHosts.Get(m.store, r.Name).At {
		hoststore.FormerHosts.Put(m.store, r.Name, former)
	}
}

// pruneRemovals drops the oldest removals of pool hosts.
func (m *hostMerge) pruneRemovals() {
	var pooled []statement.Removal
	for _, proof := range hoststore.Removals.All(m.store) {
		r := removalIn(*proof)
		if _, isPooled := m.chain.Current().PoolOf(string(r.Name)); isPooled {
			pooled = append(pooled, r)
		}
	}

	slices.SortFunc(pooled, func(a, b statement.Removal) int { return cmp.Compare(a.NotAfter, b.NotAfter) })
	for _, r := range pooled[:max(0, len(pooled)-keptPoolRemovals)] {
		if r.NotAfter.Add(poolRemovalKept) >= m.client.Clock() {
			return
		}
		m.state.PrunedUntil = max(m.state.PrunedUntil, r.NotAfter)
		hoststore.Removals.Delete(m.store, r.Identity)
		if hoststore.FormerHosts.Get(m.store, r.Name).Identity == r.Identity {
			hoststore.FormerHosts.Delete(m.store, r.Name)
			hoststore.RemovedTokens.Delete(m.store, r.Name)
		}
	}
}

// issuedAt returns when a host got its token. It also considers the time in the identity provider's token, because a
// pool host can sign its own token again with a later date.
func issuedAt(doc *policy.Document, host hostverify.Host) statement.Time {
	token := host.Token().Body()
	if signIn, _ := claims.ReadSignIn(doc, token.Head, host.Token().Signer()); signIn != nil {
		return min(token.Created, signIn.At)
	}
	return token.Created
}

// mayHavePruned reports whether a host's token is so old that its removal may be among the pruned ones.
func mayHavePruned(state hoststore.State, doc *policy.Document, host hostverify.Host) bool {
	_, isPooled := doc.PoolOf(string(host.Name()))
	return state.PrunedUntil != 0 && (isPooled || host.Token().Body().Pool != "") &&
		issuedAt(doc, host) <= state.PrunedUntil.Add(maxTokenAhead)
}

// mayHaveRemovedToken reports whether a host might be reusing the token of a removed machine. Such a machine could sign
// its token again for a new identity.
func (m *hostMerge) mayHaveRemovedToken(host hostverify.Host) bool {
	doc := m.chain.Current()
	last := hoststore.RemovedTokens.Get(m.store, host.Name())
	return (last != 0 && issuedAt(doc, host) <= last) || mayHavePruned(m.state, doc, host)
}

// removalIn returns what a removal claims. It verifies nothing.
func removalIn(proof statement.Proof) statement.Removal {
	return summary.Body[statement.Removal](proof)
}
