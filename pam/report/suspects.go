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

// noteWaysToRoot finds the accounts that can become root without a grant, through their own sudo rule or a group such
// as docker. The holder of a grant for such an account could have made any change, like root. That is never undone for
// the grant, because the holder could have removed the privilege before a later scan.
func (w *residueWatcher) noteWaysToRoot(found privileges.Scan) {
	if !found.Enforcing {
		return // in observe mode, every holder is a suspect for every change anyway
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

// widenToRoot treats the grant as giving root if it gives any account in asRoot, the accounts that can become root. It
// reports whether that changed the baseline.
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

// idleFile lists the grants that had never had a session when the agent stopped. Their holders are not blamed for
// changes.
//
// The file is written only at a clean stop, so after a kill every grant counts as used. If we saved each grant's first
// use instead, a holder could escape suspicion by killing the agent before that write.
const idleFile = "idle"

// saveIdle writes idleFile. Call it only after the agent has stopped starting sessions.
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
	if err := w.AgentDir.PutJSON(idle, storage.PrivilegesDir, idleFile); err != nil {
		w.Log.Error("cannot save which grants are unused; they are treated as used", "error", err)
	}
}

// takeIdle reads and removes idleFile.
func (w *residueWatcher) takeIdle() (idle []broker.Stem) {
	data, err := w.AgentDir.Read(storage.PrivilegesDir, idleFile)
	if err != nil {
		return nil
	}
	w.AgentDir.Discard(storage.PrivilegesDir, idleFile)
	if statement.DecodeStrict(data, &idle) != nil {
		return nil
	}
	return idle
}

// finding is a change, and its line in a report.
type finding struct {
	privileges.Change
	line  string
	early bool // the change was already in the first scan after the grant opened
}

// maxBeside is the most overlapping grants that a report names, which is as many as fit into one item.
const maxBeside = 8

// attribute splits the changes found after a grant into those that its holder could have made, and the rest. In observe
// mode, all changes go into the first group, because the holder may have had more access than the grant gave.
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

// residueOf builds the content of a report about changes left behind. It lists the changes, and names the other grants
// that were open at the same time and whose holders could have made any of them.
func (b baseline) residueOf(found []finding, enforcing bool) hostprivileges.Residue {
	var r hostprivileges.Residue
	for _, f := range found {
		r.Findings = append(r.Findings, f.line)
	}

	var beside []string
	for _, stem := range b.With {
		// After an agent restart, this is nil for a grant whose changes were already reported. We no longer know what
		// that grant allowed, so it stays a suspect.
		other := b.others[stem]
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
