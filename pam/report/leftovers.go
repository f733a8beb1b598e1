package report

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/storage"
)

// leftoverWatcher reports the changes that a grant leaves behind on the host (its residue). It finds them by comparing
// scans of the host's privileged files from before and after the grant.
//
// Scans run one at a time, in a low-priority process. A grant that ends during a scan must wait for the next scan. Only
// the run method writes to the directory of snapshots.
type leftoverWatcher struct {
	Config
	out     *outbox
	agent   Agent
	escapes *escapeWatcher
	wake    clock.Event
	started statement.Time

	mu        sync.Mutex                // guards the six fields below; never held during a scan or a write
	baselines map[broker.Stem]*baseline // by grant, from when it opens until its changes are reported
	dirty     map[broker.Stem]bool      // baselines that changed since they were saved
	ended     map[broker.Stem]bool
	scanDue   bool        // a scan was requested, for example because a grant opened
	last      snapshotRef // the newest snapshot; Hash is empty until a scan has finished
	asRoot    []uint32    // uids of the accounts that could become root, as of the newest scan

	// Only the run method uses the fields below.
	failures int // the number of consecutive failed scans
	standing reportedPrivileges
}

// snapshotRef identifies a saved scan in the state directory.
type snapshotRef struct {
	Hash      string    `json:"print,omitzero"` // hash of the content; "" if there is no snapshot
	At        time.Time `json:"at,omitzero"`
	Enforcing bool      `json:"enforcing"`
}

// baseline describes the host's privileges when a grant opened. It stays on disk until the changes that the grant left
// behind are reported.
type baseline struct {
	// Before is the last scan before the grant opened, so it contains none of the grant's changes.
	Before snapshotRef   `json:"before"`
	First  snapshotRef   `json:"first"` // the first scan after the grant opened; changes in it may predate the grant
	Opened time.Time     `json:"opened"`
	Boot   string        `json:"boot"`           // boot id
	Since  int64         `json:"since"`          // boottime in nanoseconds at which the grant opened
	With   []broker.Stem `json:"with,omitempty"` // other grants that were open at the same time
	Person string        `json:"person"`
	Uids   []uint32      `json:"uids"` // the accounts that the grant gives access to
	Holder uint32        `json:"holder"`

	grant       *broker.Grant // nil until this agent process has opened the grant
	reach       *reach
	others      map[broker.Stem]*reach // what the holder of each overlapping grant could do
	idleAtFirst bool                   // the grant was still unused when the first scan after its start (b.First) finished
}

const (
	// maxSnapshotAge is how old the last scan may get before it is repeated, so that the next grant has a recent
	// baseline.
	maxSnapshotAge = time.Hour
	// settlePause is how long a scan waits for more grants to end.
	settlePause = time.Second
	// maxPause is the longest time between two checks whether a scan is due.
	maxPause = 30 * time.Second
	// After a scan, the watcher pauses for pauseFactor times as long as the scan took, but at most maxPause.
	pauseFactor = 2
	// maxScanFailures is how many scans in a row may fail before a grant's changes are reported as unknown.
	maxScanFailures = 5
	maxWith         = 64
)

// newLeftoverWatcher creates a watcher, and loads the grants whose changes an earlier agent had not yet reported.
func newLeftoverWatcher(c Config, out *outbox) *leftoverWatcher {
	w := &leftoverWatcher{Config: c, out: out, escapes: newEscapeWatcher(c), wake: clock.NewEvent(), scanDue: true,
		baselines: map[broker.Stem]*baseline{}, dirty: map[broker.Stem]bool{}, ended: map[broker.Stem]bool{}}
	// Mark a grant as used whenever the escape watcher sees that it has sessions. This also covers sessions that began
	// before the agent restarted.
	w.escapes.inUse = w.markUsed
	w.started = c.Clock.Now()
	w.load()
	return w
}

// watchedGrants lists the grants whose changes have not been reported yet.
func (w *leftoverWatcher) watchedGrants() []broker.Stem {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.baselines))
}

// grantOpened notes that a grant was opened on this host. It writes nothing, because the caller must not wait for the
// disk.
func (w *leftoverWatcher) grantOpened(g broker.Grant) {
	if w.Scan == nil {
		return
	}

	b := &baseline{Opened: w.Clock.Wall().UTC(), Boot: w.BootID, Since: int64(w.Clock.Boot()), Person: string(g.Person)}
	b.grant = &g
	b.Uids, b.Holder = w.uidsOf(g)
	// A new grant counts as unused until its first session. But a grant that gives Unix groups counts as used at once,
	// because the holder's cron jobs could use those groups without any session. So does a grant from before this agent,
	// because the previous one may have stopped before it saved the baseline.
	b.reach = b.newReach(len(g.Groups) == 0 && g.From >= w.started)
	b.others = map[broker.Stem]*reach{}

	w.mu.Lock()
	defer w.mu.Unlock()
	b.widenToRoot(w.asRoot)
	delete(w.ended, g.Stem)
	if w.baselines[g.Stem] != nil {
		w.baselines[g.Stem].grant = &g
		w.widen(g.Stem, b.reach.uids) // the grant was opened before, so keep its baseline and only add any new uids
		return
	}

	b.Before = w.last
	for stem, other := range w.baselines {
		// Note that the two grants overlap. This includes a grant that has ended but still awaits its scan, because
		// that scan will see the changes of both grants.
		if len(b.With) < maxWith && len(other.With) < maxWith {
			b.With = append(b.With, stem)
			other.With = append(other.With, g.Stem)
			b.others[stem] = other.reach
			other.others[g.Stem] = b.reach
			w.dirty[stem] = true
		}
	}

	w.baselines[g.Stem] = b
	w.dirty[g.Stem] = true
	w.scanDue = true
	w.wake.Set()
}

// widen adds uids to a grant's baseline, for example that of an account that did not exist at first. The caller holds
// mu.
func (w *leftoverWatcher) widen(stem broker.Stem, uids []uint32) {
	b := w.baselines[stem]
	for _, uid := range uids {
		if !slices.Contains(b.reach.uids, uid) {
			b.Uids = append(b.Uids, uid)
			b.reach.uids = append(b.reach.uids, uid)
			w.dirty[stem] = true
		}
	}
}

// lookUpAgain adds the accounts that could not be resolved when the grants opened, for example because a directory
// server was down.
func (w *leftoverWatcher) lookUpAgain(stems []broker.Stem) {
	for _, stem := range stems {
		w.mu.Lock()
		g := w.baselines[stem].grant
		w.mu.Unlock()
		if g != nil {
			given, _ := w.uidsOf(*g)
			w.mu.Lock()
			w.widen(stem, given)
			w.mu.Unlock()
		}
	}
}

func (w *leftoverWatcher) requestScan() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.scanDue = true
	w.wake.Set()
}

// grantClosed notes that a grant is over on this host and its unit has no processes.
func (w *leftoverWatcher) grantClosed(stem broker.Stem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.baselines[stem] != nil && !w.ended[stem] {
		w.ended[stem] = true
		w.wake.Set()
	}
}

// uidsOf returns the uids of the accounts that a grant gives access to, and the uid of its holder. If the grant gives
// any Unix group, the result includes uid 0, because the group might be as powerful as root.
func (w *leftoverWatcher) uidsOf(g broker.Grant) (given []uint32, holder uint32) {
	accounts := slices.Clone(g.Accounts)
	for _, rule := range g.Sudo {
		accounts = append(accounts, rule.As)
	}
	if len(g.Groups) > 0 {
		given = []uint32{0}
	}

	for _, account := range accounts {
		if uid, err := w.Lookup(account); err == nil {
			given = lists.AppendNew(given, uid)
		}
	}

	holder, err := w.Lookup(g.Account)
	if err != nil {
		holder = nobody
	}
	return given, holder
}

// nobody is a uid that no account has.
const nobody = ^uint32(0)

// load reads the baselines from the agent's previous run. If a grant's baseline is damaged, its changes are reported as
// unknown.
func (w *leftoverWatcher) load() {
	idle := w.takeIdle()
	names, err := w.AgentDir.List(storage.PrivilegesDir)
	if err != nil {
		w.Log.Error("cannot list the saved privilege scans; changes left behind by active grants are not reported", "error", err)
	}
	for _, name := range names {
		stem, isBase := strings.CutSuffix(name, ".base")
		data, err := w.AgentDir.Read(storage.PrivilegesDir, name)
		switch {
		case err != nil:
		case name == "last":
			err = statement.DecodeStrict(data, &w.last)
		case isBase:
			var b baseline
			err = statement.DecodeStrict(data, &b)
			if err != nil {
				b.Uids = []uint32{0} // the grant's accounts are unknown, so assume root
			}
			b.reach = b.newReach(slices.Contains(idle, broker.Stem(stem)))
			b.others = map[broker.Stem]*reach{}
			w.baselines[broker.Stem(stem)] = &b
		}
		if err != nil {
			w.Log.Error("a saved privilege scan is damaged", "file", name, "error", err)
		}
	}

	for _, b := range w.baselines {
		for _, stem := range b.With {
			if other := w.baselines[stem]; other != nil {
				b.others[stem] = other.reach
			}
		}
	}
	w.standing = loadStanding(w.AgentDir)
}

// run scans the host's privileged files whenever w.due says that a scan is needed. It returns when ctx ends.
func (w *leftoverWatcher) run(ctx context.Context) {
	var pause time.Duration
	for w.Clock.Sleep(ctx, max(pause, settlePause)) {
		begun := w.Clock.Boot()
		if w.due() {
			w.compare(ctx)
		}
		pause = min(pauseFactor*(w.Clock.Boot()-begun), maxPause)
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-w.Clock.Tick(maxPause):
		}
	}
}

// due reports whether a scan is needed now.
func (w *leftoverWatcher) due() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.ended) > 0 || w.scanDue || w.last.Hash == "" || w.last.Enforcing != w.agent.IsEnforcing() ||
		w.Clock.Wall().Sub(w.last.At).Abs() > maxSnapshotAge
}

// compare runs one scan. For each grant that had ended when the scan began, it then reports the changes that the grant
// left behind.
func (w *leftoverWatcher) compare(ctx context.Context) {
	w.mu.Lock()
	ended := lists.SortedKeys(w.ended) // a grant that ends during this scan must wait for the next scan
	opened := slices.Collect(maps.Keys(w.baselines))
	w.scanDue = false
	w.mu.Unlock()

	w.lookUpAgain(opened)
	w.saveBaselines()
	found, err := w.Scan(ctx)
	var now snapshotRef
	if err == nil {
		now, err = w.saveSnapshot(found)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		w.failures++
		w.Log.Error("cannot scan for privileged files, trying again", "failures", w.failures, "error", err)
		if w.failures < maxScanFailures {
			w.mu.Lock()
			w.scanDue = true
			w.mu.Unlock()
			return
		}
	} else {
		w.failures = 0
		w.mu.Lock()
		w.last = now
		w.mu.Unlock()
		w.noteWaysToRoot(found)
		w.reportStanding(found)
	}

	for _, stem := range ended {
		w.report(stem, found, err)
	}

	w.mu.Lock()
	for _, stem := range opened {
		if b := w.baselines[stem]; err == nil && b != nil && b.First.Hash == "" {
			b.First = now
			b.idleAtFirst = b.reach.idle
			w.dirty[stem] = true
		}
	}
	for stem, b := range w.baselines {
		// If a grant opened during the host's very first scan, there is no earlier snapshot to compare with, so use
		// this one.
		if err == nil && b.Before.Hash == "" && b.First.Hash == "" {
			b.First = now
			w.dirty[stem] = true
		}
	}
	w.mu.Unlock()

	w.saveBaselines()
	w.removeUnusedSnapshots()
}

// report reports the changes that a grant left behind, and removes its baseline.
func (w *leftoverWatcher) report(stem broker.Stem, after privileges.Scan, unknown error) {
	w.mu.Lock()
	b := *w.baselines[stem]
	w.mu.Unlock()

	found, gaps := w.changes(b, after, unknown)
	enforced := cmp.Or(b.Before, b.First).Enforcing && w.agent.IsEnforcing()
	own, others := w.attribute(b, enforced, found, w.escapes.find(stem, b), gaps)
	if len(own.Findings) > 0 {
		w.Log.Warn("CHANGES LEFT BEHIND: a grant left privileged files or processes behind", "grant", stem.Grant(), "person", b.Person,
			"items", w.put(stem, own))
	}
	if len(others.Findings) > 0 {
		w.Log.Warn("CHANGES LEFT BEHIND: privileged files changed during a grant, but that grant did not change them", "grant", stem.Grant(),
			"items", w.put(stem, others))
	}

	w.mu.Lock()
	delete(w.baselines, stem)
	delete(w.ended, stem)
	delete(w.dirty, stem)
	w.mu.Unlock()
	w.escapes.forget(stem)
	w.AgentDir.Discard(storage.PrivilegesDir, string(stem)+".base")
}

// put queues a report of changes left behind, and returns the report's items.
func (w *leftoverWatcher) put(stem broker.Stem, r hostprivileges.Leftovers) []string {
	items := limitItems(r.Items(statement.MaxItems))
	w.out.Put(statement.Report{What: statement.ResidueFound, Grant: string(stem.Grant()), Service: "pim-hostd",
		At: w.Clock.Now(), Items: items})
	w.out.Flush()
	return items
}

// changes compares a scan with the snapshot from before a grant opened. It returns the differences, and notes about
// what could not be compared. A difference that already showed in the first scan after the grant opened is marked as
// early, because it may predate the grant.
func (w *leftoverWatcher) changes(b baseline, after privileges.Scan, unknown error) (found []finding, gaps []string) {
	before, err := w.loadSnapshot(b.Before)
	first, errFirst := w.loadSnapshot(b.First)
	switch {
	case unknown != nil:
		return nil, []string{"unknown: surface: it could not be read: " + hostprivileges.Escape(unknown.Error())}
	case err != nil && errFirst != nil:
		return nil, []string{"unknown: surface: what it was before the window is not known"}
	case err != nil:
		before = first
	}

	late := map[string]bool{}
	if errFirst == nil {
		for _, c := range after.Since(first) {
			late[c.Subject] = true
		}
	}

	for _, c := range after.Since(before) {
		f := finding{c, c.Line(), errFirst == nil && !late[c.Subject]}
		if f.early {
			f.line += " (by " + b.First.At.UTC().Format(time.RFC3339) + ", perhaps before the window)"
		}
		found = append(found, f)
	}
	return found, after.Gaps(before)
}

// limitItems shortens items to what a report may hold. If some are left out, the last item says how many.
func limitItems(items []string) []string {
	out := make([]string, 0, min(len(items), statement.MaxItems))
	for _, item := range items {
		if len(out) == statement.MaxItems-1 && len(items) > statement.MaxItems {
			return append(out, fmt.Sprintf("and %d more", len(items)-len(out)))
		}
		out = append(out, text.Shorten(item, statement.MaxItem))
	}
	return out
}

// saveSnapshot saves a scan under the hash of its content, so that equal scans are stored once.
func (w *leftoverWatcher) saveSnapshot(found privileges.Scan) (snapshotRef, error) {
	p := found.Snapshot
	content := p
	content.At = time.Time{}
	states, err := json.Marshal(content, json.Deterministic(true))
	if err != nil {
		return snapshotRef{}, err
	}

	now := snapshotRef{Hash: statement.HashOf(states).String(), At: p.At, Enforcing: found.Enforcing}
	if !w.AgentDir.Has(storage.PrivilegesDir, now.Hash+".print") {
		if err := w.AgentDir.PutJSON(p, storage.PrivilegesDir, now.Hash+".print"); err != nil {
			return snapshotRef{}, err
		}
	}
	return now, w.AgentDir.PutJSON(now, storage.PrivilegesDir, "last")
}

func (w *leftoverWatcher) loadSnapshot(l snapshotRef) (p privileges.Snapshot, err error) {
	if l.Hash == "" {
		return p, errors.New("there was no scan")
	}
	err = w.AgentDir.ReadJSON(&p, storage.PrivilegesDir, l.Hash+".print")
	// The file does not have this scan's time, because all scans with identical results share one file. Take the time
	// from l.
	p.At = l.At
	return p, err
}

// LastSnapshot returns the newest scan saved in a state directory, or the zero value.
func LastSnapshot(agentDirPath string) privileges.Snapshot {
	read := func(name string, into any) bool {
		data, err := os.ReadFile(filepath.Join(agentDirPath, storage.PrivilegesDir, name))
		return err == nil && statement.DecodeStrict(data, into) == nil
	}
	var last snapshotRef
	var p privileges.Snapshot
	if !read("last", &last) || !read(last.Hash+".print", &p) {
		return privileges.Snapshot{}
	}
	return p
}

// saveBaselines saves the changed baselines, so that they survive a restart.
func (w *leftoverWatcher) saveBaselines() {
	w.mu.Lock()
	changed := map[broker.Stem]baseline{}
	for stem := range w.dirty {
		changed[stem] = *w.baselines[stem]
	}
	clear(w.dirty)
	w.mu.Unlock()

	for stem, b := range changed {
		if data, err := json.Marshal(b); err == nil {
			w.AgentDir.Keep(data, storage.PrivilegesDir, string(stem)+".base")
			w.AgentDir.Sync(storage.PrivilegesDir)
		} else {
			w.Log.Error("cannot save a grant's baseline scan; after a restart, changes it leaves behind are not reported", "grant", stem.Grant(), "error", err)
		}
	}
}

// removeUnusedSnapshots removes snapshots that no baseline refers to.
func (w *leftoverWatcher) removeUnusedSnapshots() {
	w.mu.Lock()
	used := map[string]bool{w.last.Hash: true}
	for _, b := range w.baselines {
		used[b.Before.Hash] = true
		used[b.First.Hash] = true
	}
	w.mu.Unlock()

	names, err := w.AgentDir.List(storage.PrivilegesDir)
	for _, name := range names {
		if print, is := strings.CutSuffix(name, ".print"); is && !used[print] {
			w.AgentDir.Discard(storage.PrivilegesDir, name)
		}
	}
	if err != nil {
		w.Log.Error("cannot delete old privilege scans", "error", err)
	}
}
