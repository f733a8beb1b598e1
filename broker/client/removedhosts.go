package client

import (
	"cmp"
	"slices"

	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// The client saves the host removals that it has verified. It cannot just ask the brokers, because they forget a
// removal after a month, whereas a removed pool host can keep signing new enrolments indefinitely.
//
// Pools can produce any number of removals, so the client deletes ("prunes") the oldest removals of pool hosts. It
// remembers only the time of the newest deleted removal, and refuses any unknown pool host whose token was issued up to
// that time. That keeps the forgotten machines out, because each of them got its token before it was removed.

// The store keeps the newest keptPoolRemovals removals of pool hosts, and also any removal that is younger than
// poolRemovalKept. Deleting a removal has a cost: the client then refuses all older tokens, even the token of a genuine
// host that returns to its pool.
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

// applyRemoval saves a host's verified removal. If the client knows the machine, the machine's addresses and SSH host
// keys are saved too, because custodians may still need break-glass access to it.
func (m *hostMerge) applyRemoval(proof *statement.Proof) {
	r := removalIn(*proof)
	m.hasNewRemoval = true
	hoststore.Removals.Put(m.store, r.Identity, proof)

	former := hoststore.Former{Identity: r.Identity, By: r.Person, At: r.Created, Why: r.Why, Revision: r.Policy.Revision}
	if host := m.known[r.Name]; host.Enrolment.Identity == r.Identity {
		host.removal = proof
		m.known[r.Name] = host
		former.Replaced = host.Token.Replaces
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

// issuedAt returns when a host got its enrolment token. A pool host signs its own token, and could sign it again with a
// later date. So if the token contains an ID token from an identity provider, the earlier of the two dates is used.
func issuedAt(doc *policy.Document, host hostverify.Host) statement.Time {
	token := host.Token().Body()
	if signIn, _ := claims.ReadSignIn(doc, token.Head, host.Token().Signer()); signIn != nil {
		return min(token.Created, signIn.At)
	}
	return token.Created
}

// mayHavePruned reports whether the client may have forgotten that a pool host was removed. pruneRemovals deletes old
// removals, and any deleted removal that is newer than the host's token could have been for this host.
func mayHavePruned(state hoststore.State, doc *policy.Document, host hostverify.Host) bool {
	_, isPooled := doc.PoolOf(string(host.Name()))
	return state.PrunedUntil != 0 && (isPooled || host.Token().Body().Pool != "") &&
		issuedAt(doc, host) <= state.PrunedUntil.Add(maxTokenAhead)
}

// mayHaveRemovedToken reports whether a new host could be a removed machine in disguise. A removed pool host could sign
// its old token again and enrol with a new identity key, so the check looks at when the token was issued.
func (m *hostMerge) mayHaveRemovedToken(host hostverify.Host) bool {
	doc := m.chain.Current()
	last := hoststore.RemovedTokens.Get(m.store, host.Name())
	return (last != 0 && issuedAt(doc, host) <= last) || mayHavePruned(m.state, doc, host)
}

// removalIn returns what a removal claims. It verifies nothing.
func removalIn(proof statement.Proof) statement.Removal {
	return summary.Body[statement.Removal](proof)
}
