package lyingbrokers

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// beforeFrame notes the state of the host's grants before the host receives a frame from the brokers. Call the returned
// function once the host has processed the frame, to update the expectation.
func (e *expectation) beforeFrame(f watch.Frame) (after func(refusal error)) {
	var live, proved []*request
	for _, r := range e.s.all {
		if g, isKnown := e.s.ledger.Lookup(r.stem); g.Tombstone == nil {
			live = append(live, r)
			if isKnown && g.Refused == nil {
				proved = append(proved, r)
			}
		}
	}

	return func(refusal error) {
		signed := e.s.signer.Signed
		switch {
		case f.Policy != nil:
			e.view.ShowRevision(signed(*f.Policy), e.now())
		case f.Announced != nil:
			e.view.ShowAnnounced(signed(*f.Announced), e.now())
		case f.Blocks != nil:
			for _, k := range f.Blocks.Keys {
				e.mayRefuseKey[string(k.Key)] = true
				e.view.ShowBlock(signed(k.Proof))
			}
		case f.Restore != nil:
			e.showRestore(signed(*f.Restore))
		case f.Removal != nil:
			e.view.ShowRemoval(signed(*f.Removal))
		case refusal != nil:
		case f.Ended != nil:
			e.showEnd(broker.StemOf(f.Ended.Request), live)
		case f.Dossier != nil && f.Dossier.Ended != nil:
			e.showEnd(f.Dossier.Stem(), live)
		case f.Dossier != nil:
			e.showProof(*f.Dossier)
		case f.Beat != 0:
			e.showBeat(model.Time(f.Beat))
		}
		e.follow(proved)
	}
}

// showEnd marks a grant as permanently ended, because the brokers told the host to end it.
//
// It does nothing if the grant has already expired on this host. The grant's sessions may then still be running under
// an extension. To end them early, the brokers must revoke that extension.
func (e *expectation) showEnd(stem broker.Stem, live []*request) {
	for _, r := range live {
		if r.stem == stem {
			e.endForGood(r)
		}
	}
}

func (e *expectation) endForGood(r *request) {
	r.held.isEnded = true
	e.view.ShowEnd(string(r.stem.Grant()))
}

// showProof notes that the host was shown a grant proof. Its messages are merged with those shown earlier, because
// the host keeps a message even if a later proof omits it.
func (e *expectation) showProof(d broker.Dossier) {
	if _, isHeld := e.s.ledger.Lookup(d.Stem()); !isHeld {
		return
	}
	h := &e.s.all[slices.IndexFunc(e.s.all, func(r *request) bool { return r.stem == d.Stem() })].held
	if h.dossier.Request.Payload == nil {
		h.dossier.Request = d.Request
	}
	h.dossier.Request = union([]statement.Proof{h.dossier.Request}, []statement.Proof{d.Request})[0]
	h.dossier.Decisions = union(h.dossier.Decisions, d.Decisions)
	h.dossier.Certificates = union(h.dossier.Certificates, d.Certificates)
	h.proof = nil
	e.offerKeys()
}

// forgetDropped forgets the grant proofs that the host's ledger no longer holds. In histories that give the ledger a
// small capacity, it evicts proofs to make room for others.
func (e *expectation) forgetDropped() {
	for _, r := range e.s.all {
		if _, isHeld := e.s.ledger.Lookup(r.stem); !isHeld {
			r.held.dossier = broker.Dossier{}
			r.held.proof = nil
		}
	}
}

// union merges two lists of messages. For each payload it keeps the first copy whose signatures are well formed, and
// leaves it to the model to check who signed.
func union(have, more []statement.Proof) []statement.Proof {
	if len(have) == 0 {
		return slices.Clone(more)
	}
	for _, p := range more {
		i := slices.IndexFunc(have, func(q statement.Proof) bool { return bytes.Equal(p.Payload, q.Payload) })
		if i < 0 {
			have = append(have, p)
		} else if _, err := statement.Open(have[i]); err != nil {
			have[i] = p
		}
	}
	return have
}

func (e *expectation) showBeat(brokerTime model.Time) {
	now := e.now()
	if max(now.Wall-brokerTime, brokerTime-now.Wall) <= maxAhead && e.s.ledger.Snapshot().Contact.Boot == e.s.boot {
		e.view.Contact(now)
		e.times.noteContact(now.Wall)
	}
}

func (e *expectation) showRestore(s model.Signed) {
	if _, at, why := e.view.Chain().Restore(s); why == model.OK && at <= e.now().Wall+maxAhead {
		e.view.ShowRestore(s)
		e.host.Restored = max(e.host.Restored, at)
	}
}

// follow updates the model to the host's newest policy revision. It fails the test if the host has accepted a revision
// that the model rejects. If the new policy invalidates a grant in provedBefore, that grant is marked as permanently
// ended.
func (e *expectation) follow(provedBefore []*request) {
	chain := e.s.ledger.Chain()
	now := e.now()
	var hashes []string
	for revision := range chain.Ref().Revision {
		hashes = append(hashes, chain.Until(revision+1).Ref().Hash.String())
	}
	if e.times.wasSet && e.times.hasRebooted {
		now.True += model.Time(30 * statement.Day)
	}

	before := len(e.view.Chain())
	if why := e.view.Follow(hashes, now); why != model.OK {
		e.s.fail("the host has revision %d, but the model says: %s", len(hashes), why)
	}
	if len(e.view.Chain()) == before {
		return
	}

	e.s.trace("the host follows revision %d", len(hashes))
	e.s.count("host: follows a revision")
	for _, r := range e.s.all {
		r.held.proof = nil
	}

	for _, r := range provedBefore {
		if _, why := e.grant(r); why != model.OK {
			e.endForGood(r)
		}
	}
	e.offerKeys()
}

// keyCopy holds the keys that the host last fetched from an identity provider, and when it fetched them.
type keyCopy struct {
	url  string
	keys []model.ProviderKey
	wall model.Time
	boot time.Duration
}

func (e *expectation) noteFetch(issuer string, keys []idtoken.Key) {
	c := keyCopy{url: e.policy().Issuers[issuer].KeysURL, wall: e.now().Wall, boot: e.s.boot}
	for _, key := range keys {
		c.keys = append(c.keys, model.ProviderKey{ID: key.ID, Public: key.Public})
	}
	e.copies[issuer] = c
	e.offerKeys()
}

// offerKeys updates the identity provider keys that the host may have saved with each grant proof. It adds the keys
// that are currently valid: those in the policy, and those fetched in the last day. It skips a proof whose request is
// dated in the future, or that is invalid even with these keys.
func (e *expectation) offerKeys() {
	wall := e.now().Wall
	for _, r := range e.s.all {
		if r.held.dossier.Request.Payload == nil || model.Time(r.plan.Request.Created) > wall+maxAhead {
			continue
		}

		kept := maps.Clone(r.held.keys)
		proofBefore := r.held.proof
		isOffered := false
		for _, name := range r.issuers() {
			issuer := e.policy().Issuers[string(name)]
			c := e.copies[string(name)]
			keys := issuer.Keys
			if c.url == issuer.KeysURL && wall-c.wall < model.Time(statement.Day) && e.s.boot-c.boot < 24*time.Hour {
				keys = slices.Concat(keys, c.keys)
			}
			for _, key := range keys {
				if !slices.Contains(r.held.keys[string(name)], key) {
					r.held.keys[string(name)] = append(r.held.keys[string(name)], key)
					r.held.proof = nil
					isOffered = true
				}
			}
		}

		if !isOffered {
			continue
		}
		if _, why := e.grant(r); why != model.OK {
			r.held.keys = kept
			r.held.proof = proofBefore
		}
	}
}

// published returns the identity provider keys that the host may use to verify r, by the URL that they are fetched
// from. Keys that the policy lists directly are valid too.
func (e *expectation) published(r *request) model.Published {
	published := model.Published{}
	for name, keys := range r.held.keys {
		if url := e.policy().Issuers[name].KeysURL; url != "" {
			published[url] = keys
		}
	}
	return published
}
