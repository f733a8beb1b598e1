package model

import "slices"

// Now is one moment as read on two clocks. Wall is the host's system clock, which can be changed. It is used for grant
// windows and the policy's expiry. True is the real time, which never jumps and keeps running while the host is down.
// It is used for delays and offline limits.
type Now struct{ Wall, True Time }

// HostView tracks the messages that one host has received, genuine or not. It gives an upper bound on access: the real
// host may refuse more.
type HostView struct {
	world    *World
	chain    Chain
	host     Host
	identity string

	contact   Time // The real time (Now.True) at which the last heartbeat from a broker arrived; zero if none has.
	revisions []shownRevision
	// The newest policy revision that the host is obliged to have applied, because the host has received it and has no
	// delay to wait for.
	due     int
	ended   map[string]bool  // by grant ID
	blocked map[string]Block // the newest block of each key
	epoch   uint64
	removed bool
	forked  bool
}

// shownRevision is one copy of a policy revision that a broker sent to the host. Copies of the same revision can have
// different signatures.
type shownRevision struct {
	Signed
	hash        string
	at, contact Time // When the host received this copy (at), and the time of the last heartbeat before that (contact).
}

// NewHostView returns the view of a host that has just enrolled, with this identity key.
func NewHostView(w *World, c Chain, h Host, identity string) *HostView {
	return &HostView{world: w, chain: c, host: h, identity: identity,
		ended: map[string]bool{}, blocked: map[string]Block{}}
}

// Chain returns the revisions that the host follows.
func (v *HostView) Chain() Chain { return v.chain }

// Contact records a broker's heartbeat.
func (v *HostView) Contact(now Now) { v.contact = now.True }

// ShowEnd records that a grant was revoked or returned. That needs no signature, and is final.
func (v *HostView) ShowEnd(grantID string) { v.ended[grantID] = true }

// ShowBlock records that the host received a message that blocks or unblocks keys. An unblock takes effect only if it
// is newer than every block of that key, and was not itself signed with a blocked key.
func (v *HostView) ShowBlock(s Signed) {
	b, _ := v.chain.Block(s)
	for _, key := range b.Keys {
		switch known := v.blocked[key]; {
		case !b.isNewerThan(known):
		case !b.Lift:
			v.blocked[key] = b
		case b.Of == known.Of && !v.isBlocked(decode(s)):
			delete(v.blocked, key)
		}
	}
}

// HasBlocked reports whether a key is blocked on the host.
func (v *HostView) HasBlocked(key string) bool {
	_, blocked := v.blocked[key]
	return blocked
}

// MayExempt reports whether host.yaml may let an account use sudo without a grant. That is not allowed for a user's
// personal account, nor for an account to which a role gives access on this host.
func (v *HostView) MayExempt(account string) bool {
	p := v.chain.Newest()
	for _, person := range p.People {
		if person.Account == account {
			return false
		}
	}
	for _, role := range p.Roles {
		if p.selects(role.Hosts, v.host) && slices.Contains(role.Accounts, account) {
			return false
		}
	}
	return true
}

// ShowRestore records that the host received the signed message that the brokers were restored from a backup. It
// ignores an invalid or outdated message.
func (v *HostView) ShowRestore(s Signed) {
	if epoch, at, why := v.chain.Restore(s); why == OK && epoch >= v.epoch {
		v.epoch = epoch
		v.host.Restored = max(v.host.Restored, at)
	}
}

// ShowRemoval records that the host received a signed message that removes a host. It has an effect only if the message
// is valid and is about this machine.
func (v *HostView) ShowRemoval(s Signed) {
	if name, identity, why := v.chain.Removal(s); why == OK && name == v.host.Name && identity == v.identity {
		v.removed = true
	}
}

// ShowAnnounced records a revision that a broker says is waiting for its delay.
func (v *HostView) ShowAnnounced(s Signed, now Now) {
	v.revisions = append(v.revisions, shownRevision{s, s.Hash(), now.True, v.contact})
}

// ShowRevision records that the host received a revision that, according to a broker, is in force. Call Follow
// afterwards.
//
// The host must apply the revision if it is the next in sequence and has no delay.
//
// If the host has already applied a different revision with the same number, it may have to treat the policy as forked,
// and stop granting access. It must do so if stewards signed both revisions and neither has a delay. It must also do so
// if the applied revision was a delayed one, which the new revision would have replaced or stopped.
func (v *HostView) ShowRevision(s Signed, now Now) {
	v.ShowAnnounced(s, now)
	p, why := decodePolicy(s)
	if why != OK || p.Revision < 2 || p.Revision > uint64(len(v.chain)+1) {
		return
	}

	n := int(p.Revision)
	switch step, _ := v.chain[:n-1].Next(s); {
	case n > len(v.chain) && (step.By == ByStewards || step.By == ByStop):
		v.due = n
	case n <= len(v.chain) && step.By == ByStewards && v.chain[n-1].by == ByStewards && v.chain[n-1].Hash != p.Hash:
		v.forked = true
	case n <= len(v.chain) && (step.By == ByStewards || (step.By == ByStop && n == len(v.chain))) && v.chain[n-1].by == AfterDelay &&
		v.chain[n-1].Hash != p.Hash:
		v.forked = true
	}
}

// Follow checks the revisions that the host under test has applied, given as hashes, and updates the model to match.
// The host must never undo a revision, and may apply one only if it is valid and its delay has passed.
func (v *HostView) Follow(hashes []string, now Now) Reason {
	for i, p := range v.chain {
		if i >= len(hashes) || hashes[i] != p.Hash {
			return RolledBack
		}
	}
	for _, hash := range hashes[len(v.chain):] {
		if why := v.adopt(hash, now); why != OK {
			return why
		}
	}
	if len(v.chain) < v.due && v.mayStartAnything() == OK {
		return RevisionIgnored
	}
	return OK
}

// adopt checks that the host was allowed to apply the policy revision with this hash, and then applies it to the model
// too. The host may have received several copies with different signatures. It is enough that one copy is validly
// signed, and that the delay for that copy has passed.
func (v *HostView) adopt(hash string, now Now) Reason {
	shown := filter(v.revisions, func(r shownRevision) bool { return r.hash == hash })
	why := RevisionUnseen
	for _, r := range shown {
		var step Step
		step, why = v.chain.Next(r.Signed)
		if why != OK {
			continue
		}

		since := shown[0].at
		if step.By == AfterDelay {
			since = shown[0].contact
		}
		if now.True >= since+step.Delay {
			v.chain = step.Chain
			return OK
		}
		why = RevisionEarly
	}
	return why
}

// mayStartAnything returns OK unless the host must refuse all access.
func (v *HostView) mayStartAnything() Reason {
	switch {
	case v.removed:
		return HostRemoved
	case v.forked:
		return Forked
	}
	return OK
}

// isOffline reports whether the host has gone without a broker's heartbeat for so long that it must refuse this role.
func (v *HostView) isOffline(role Role, now Now) bool {
	const connected Seconds = 15 // a host counts as online for three heartbeat intervals
	return role.Offline.Mode != "window" && now.True-v.contact > max(role.Offline.Grace, connected)
}

// isBlocked reports whether the message was signed with a blocked key. A request also lists the keys that are to get
// SSH certificates, and those are not checked. The real agent does not check them either, because the PAM module
// refuses any login with a blocked key.
func (v *HostView) isBlocked(m *message) bool { return v.HasBlocked(m.signature.Key) }
