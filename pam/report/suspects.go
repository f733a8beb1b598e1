package report

import (
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/storage"
)

// reach is what the holder of a grant could do on this host. leftoverWatcher.mu guards it.
type reach struct {
	uids []uint32
	idle bool // it is certain that no login and no sudo run has started under the grant
}

// covers reports whether the grant's holder could have made change c. That requires that the grant was used, and that
// it gave enough access.
func (r *reach) covers(c privileges.Change) bool { return !r.idle && c.IsPossibleFor(r.uids) }

func (b *baseline) newReach(idle bool) *reach {
	return &reach{append(slices.Clone(b.Uids), b.Holder), idle}
}

// noteWaysToRoot finds the accounts that can become root without a grant, through their own sudo rule or a group such
// as docker. A grant for such an account is from then on treated as a grant for root, whose holder could have made any
// change.
//
// This stays so even if a later scan no longer finds the privilege, because the holder could have used it and then
// removed it.
func (w *leftoverWatcher) noteWaysToRoot(found privileges.Scan) {
	if !found.Enforcing {
		return // a host that does not enforce grants already assumes that any holder could have made any change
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

// widenToRoot adds root to the uids that the grant gives, if one of those uids can become root. Pass the uids that can
// become root in asRoot. It reports whether b changed.
func (b *baseline) widenToRoot(asRoot []uint32) bool {
	if slices.Contains(b.Uids, 0) || !slices.ContainsFunc(b.Uids, func(uid uint32) bool { return slices.Contains(asRoot, uid) }) {
		return false
	}
	b.Uids = append(b.Uids, 0)
	b.reach.uids = append(b.reach.uids, 0)
	return true
}

// markUsed records that a session has started under each of the grants. From then on, changes on the host may be
// attributed to their holders.
func (w *leftoverWatcher) markUsed(stems ...broker.Stem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, stem := range stems {
		if b := w.baselines[stem]; b != nil {
			b.reach.idle = false
		}
	}
}

// idleFile lists the grants that were still unused, with no session so far, when the agent stopped. Changes on the host
// are not attributed to the holders of such grants.
//
// The file is written only at a clean stop, so if the agent is killed, every grant counts as used. That is safer than
// saving the list of used grants, because a holder could then avoid suspicion by killing the agent before their use was
// saved.
const idleFile = "idle"

// saveIdle saves the list of grants that have not been used yet. Call it only when the agent no longer starts sessions,
// so that the list stays true.
func (w *leftoverWatcher) saveIdle() {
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

// takeIdle returns the grants that the previous agent saved as unused, and deletes that file.
func (w *leftoverWatcher) takeIdle() (idle []broker.Stem) {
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

// finding is a change that a scan found, together with the line of text that describes it in a report.
type finding struct {
	privileges.Change
	line  string
	early bool // the change was already in the first scan after the grant opened
}

// maxBeside limits how many other grants a report of changes names as having been open at the same time. More IDs would
// not fit into one item of a report.
const maxBeside = 8

// attribute splits the changes found after a grant into those that its holder could have made, and the rest. In observe
// mode, all changes go into the first group, because the holder may have had more access than the grant gave.
func (w *leftoverWatcher) attribute(b baseline, enforcing bool, found []finding, processes, gaps []string) (own, others hostprivileges.Leftovers) {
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

	own = b.leftoversOf(possible, enforcing)
	others = b.leftoversOf(impossible, enforcing)
	others.Cleared = "these changes are older than its first use, or need access that it did not give"
	if enforcing && b.reach.idle {
		others.Cleared = "nothing ran under it on this host"
		others.Findings = slices.Concat(others.Findings, processes, gaps)
	} else {
		own.Findings = slices.Concat(own.Findings, processes, gaps)
	}
	return own, others
}

// leftoversOf builds the report of the changes that a grant left behind. Besides listing the changes, it names other
// possible causes: grants that were open at the same time, if their holders could have made at least one of the
// changes.
func (b baseline) leftoversOf(found []finding, enforcing bool) hostprivileges.Leftovers {
	var r hostprivileges.Leftovers
	for _, f := range found {
		r.Findings = append(r.Findings, f.line)
	}

	var beside []string
	for _, stem := range b.With {
		// The result is nil if the other grant's changes were reported before the agent last restarted. We then no
		// longer know which access it gave, so we assume that its holder could have made any change.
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
