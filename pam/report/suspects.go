package report

import (
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/storage"
)

// reach is what the holder of a grant could do on this host. residueWatcher.mu guards it.
type reach struct {
	uids []uint32
	idle bool // it is certain that no login and no sudo run has started under the grant
}

// covers reports whether the holder may have made a change.
func (r *reach) covers(c privileges.Change) bool { return !r.idle && c.IsPossibleFor(r.uids) }

func (b *baseline) newReach(idle bool) *reach {
	return &reach{append(slices.Clone(b.Uids), b.Holder), idle}
}

// noteWaysToRoot counts as root each grant that gives an account with a group or sudo rule of its own, such as docker.
// That lasts to the grant's end, because root can take the privilege away.
func (w *residueWatcher) noteWaysToRoot(found privileges.Scan) {
	if !found.Enforcing {
		return // nobody is cleared
	}
	var asRoot []uint32
	for _, p := range found.Standing {
		if p.Void || (p.Kind != hostprivileges.KindGroup && p.Kind != hostprivileges.KindSudoRule && p.Kind != hostprivileges.KindExempt) {
			continue
		}
		if uid, err := w.Lookup(statement.Account(p.Subject)); err == nil {
			asRoot = append(asRoot, uid)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asRoot = asRoot
	for stem, b := range w.baselines {
		if b.widenToRoot(asRoot) {
			w.dirty[stem] = true
		}
	}
}

// widenToRoot adds root to what a grant gives if it gives one of these accounts, and reports whether that is new.
func (b *baseline) widenToRoot(asRoot []uint32) bool {
	if slices.Contains(b.Uids, 0) || !slices.ContainsFunc(b.Uids, func(uid uint32) bool { return slices.Contains(asRoot, uid) }) {
		return false
	}
	b.Uids = append(b.Uids, 0)
	b.reach.uids = append(b.reach.uids, 0)
	return true
}

// markUsed notes that grants have a session.
func (w *residueWatcher) markUsed(stems ...broker.Stem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, stem := range stems {
		if b := w.baselines[stem]; b != nil {
			b.reach.idle = false
		}
	}
}

// idleFile lists the grants that were idle when the last agent stopped. An agent that is killed leaves none, and then
// every grant counts as used: otherwise its holder could clear themselves by killing the agent before it has saved that.
const idleFile = "idle"

// saveIdle is called when the agent no longer starts sessions.
func (w *residueWatcher) saveIdle() {
	w.mu.Lock()
	var idle []broker.Stem
	for stem, b := range w.baselines {
		if b.reach.idle {
			idle = append(idle, stem)
		}
	}
	w.mu.Unlock()
	if len(idle) == 0 {
		return
	}
	if err := w.Spool.PutJSON(idle, storage.PrivilegesDir, idleFile); err != nil {
		w.Log.Error("cannot save which grants are unused; they are treated as used", "error", err)
	}
}

// takeIdle reads and removes idleFile.
func (w *residueWatcher) takeIdle() (idle []broker.Stem) {
	data, err := w.Spool.Read(storage.PrivilegesDir, idleFile)
	if err != nil {
		return nil
	}
	w.Spool.Discard(storage.PrivilegesDir, idleFile)
	if statement.DecodeStrict(data, &idle) != nil {
		return nil
	}
	return idle
}

// finding is a change, and its line in a report.
type finding struct {
	privileges.Change
	line  string
	early bool // it was there at the first scan after the grant opened
}

// maxBeside is how many other grants a report names: that many fit into an item.
const maxBeside = 8

// attribute divides what was found after a grant into what its holder may have done, and the rest. A host that observes
// clears nobody, because people there need no grant.
func (w *residueWatcher) attribute(b baseline, enforcing bool, found []finding, processes, gaps []string) (own, others hostprivileges.Residue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var possible, impossible []finding
	for _, f := range found {
		if !enforcing || (b.reach.covers(f.Change) && !(f.early && b.idleAtFirst)) {
			possible = append(possible, f)
		} else {
			impossible = append(impossible, f)
		}
	}
	own = b.residueOf(possible, enforcing)
	others = b.residueOf(impossible, enforcing)
	others.Cleared = "these changes are older than its first use, or need access that it did not give"
	if enforcing && b.reach.idle {
		others.Cleared = "nothing ran under it on this host"
		others.Findings = slices.Concat(others.Findings, processes, gaps)
	} else {
		own.Findings = slices.Concat(own.Findings, processes, gaps)
	}
	return own, others
}

// residueOf returns findings with the other grants under which one of them may have been made.
func (b baseline) residueOf(found []finding, enforcing bool) hostprivileges.Residue {
	var r hostprivileges.Residue
	for _, f := range found {
		r.Findings = append(r.Findings, f.line)
	}
	var beside []string
	for _, stem := range b.With {
		other := b.others[stem] // nil if an earlier agent has reported it
		if slices.ContainsFunc(found, func(f finding) bool { return !enforcing || other == nil || other.covers(f.Change) }) {
			beside = append(beside, string(stem.Grant()))
		}
	}
	if len(beside) > maxBeside {
		beside = append(beside[:maxBeside], "and others")
	}
	r.Beside = strings.Join(beside, ", ")
	return r
}
