package report

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/system"
)

// ResidueConfig is how the watcher sees the machine. All fields are needed except Look.
type ResidueConfig struct {
	// Look lists what is privileged on the machine, in another process. Without it nothing is compared.
	Look        func(ctx context.Context) (privileges.Look, error)
	Spool       *spool.Spool
	Reports     *Reporter
	Clock       clock.Clock
	Log         *slog.Logger
	BootID      string
	Lookup      func(account statement.Account) (uid uint32, err error)
	IsEnforcing func() bool
	Accepted    func() []privileges.StandingPrivilege // ways past the grants that root accepts
	Units       func() map[broker.Stem]system.Cgroup  // the units of grants that have sessions
	IsRecorded  func(broker.Stem) bool                // whether the grant's window is on record, and ends with its unit
}

// ResidueWatcher compares what is privileged on the machine after each grant with what was before, and reports the
// difference. A process of low priority makes the list, one list at a time. Grants that end meanwhile are compared
// with the next list.
type ResidueWatcher struct {
	ResidueConfig
	wake clock.Event

	mu          sync.Mutex
	Baselines   map[broker.Stem]*baseline // by grant, from when it opens until its residue is reported
	dirty       map[broker.Stem]bool      // baselines that changed since they were written to disk
	ended       map[broker.Stem]bool
	snapshotDue bool        // a new look is needed, for example because a grant opened since the last one began
	Last        snapshotRef // the newest snapshot; its Hash is empty before the first

	tries     int // looks that failed since the last that succeeded; only Run uses it
	standing  standingList
	Processes *leftProcesses
}

// snapshotRef identifies a snapshot in the spool.
type snapshotRef struct {
	Hash      string    `json:"print,omitzero"` // of its entries; "": there is none
	At        time.Time `json:"at,omitzero"`
	Enforcing bool      `json:"enforcing"`
}

// baseline is what was privileged when a grant opened. It is in the spool until the residue of the grant is reported.
type baseline struct {
	// the last look before it opened: it has no change that was made under the grant
	Before snapshotRef   `json:"before"`
	First  snapshotRef   `json:"first"` // the first look after that: changes up to then may be older than the grant
	Opened time.Time     `json:"opened"`
	Boot   string        `json:"boot"`           // boot id
	Since  int64         `json:"since"`          // boottime in nanoseconds at which it opened
	With   []broker.Stem `json:"with,omitempty"` // other grants that were open at the same time
	Person string        `json:"person"`
	Uids   []uint32      `json:"uids"` // of the accounts that it gives
	Holder uint32        `json:"holder"`
}

const (
	// maxSnapshotAge is the greatest age of the last look; after that a new one is made, so that the next grant has a
	// recent one to start from.
	maxSnapshotAge = time.Hour
	// settlePause is how long a look waits for more grants to end.
	settlePause = time.Second
	// maxPause is the longest time between two checks whether a look is due.
	maxPause = 30 * time.Second
	// pauseFactor is how much longer than a look the pause after it is, up to maxPause.
	pauseFactor = 2
	// MaxTries is how often a look may fail before the residue of grants is reported as unknown.
	MaxTries = 5
	maxWith  = 64
)

// NewResidueWatcher makes a watcher, and reads which grants an earlier agent did not finish comparing.
func NewResidueWatcher(c ResidueConfig) *ResidueWatcher {
	w := &ResidueWatcher{ResidueConfig: c, wake: clock.NewEvent(), Baselines: map[broker.Stem]*baseline{},
		dirty: map[broker.Stem]bool{}, ended: map[broker.Stem]bool{}}
	w.Processes, w.snapshotDue = newLeftProcesses(c), true
	w.load()
	return w
}

// GrantOpened notes that a grant was opened on this host. It writes nothing to disk, because the caller must not wait
// for one.
func (w *ResidueWatcher) GrantOpened(g broker.Grant) {
	if w.Look == nil {
		return
	}
	b := &baseline{Opened: w.Clock.Wall().UTC(), Boot: w.BootID, Since: int64(w.Clock.Boot()), Person: string(g.Person)}
	b.Uids, b.Holder = w.uidsOf(g)
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.ended, g.Stem)
	if w.Baselines[g.Stem] != nil {
		return // it was open already
	}
	b.Before = w.Last
	for stem, other := range w.Baselines {
		// also with a grant that has ended: there was no look between the two
		if len(b.With) < maxWith && len(other.With) < maxWith {
			b.With, other.With = append(b.With, stem), append(other.With, g.Stem)
			w.dirty[stem] = true
		}
	}
	w.Baselines[g.Stem], w.dirty[g.Stem], w.snapshotDue = b, true, true
	w.wake.Set()
}

// RequestSnapshot asks for a look soon, because the agent itself changed something.
func (w *ResidueWatcher) RequestSnapshot() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.snapshotDue = true
	w.wake.Set()
}

// GrantEnded notes that a grant is over on this host and its unit has no processes.
func (w *ResidueWatcher) GrantEnded(stem broker.Stem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.Baselines[stem] != nil && !w.ended[stem] {
		w.ended[stem] = true
		w.wake.Set()
	}
}

// uidsOf resolves the accounts that a grant gives, and its holder's.
func (c ResidueConfig) uidsOf(g broker.Grant) (given []uint32, holder uint32) {
	accounts := slices.Clone(g.Accounts)
	for _, rule := range g.Sudo {
		accounts = append(accounts, rule.As)
	}
	for _, account := range accounts {
		if uid, err := c.Lookup(account); err == nil && !slices.Contains(given, uid) {
			given = append(given, uid)
		}
	}
	holder, err := c.Lookup(g.Account)
	if err != nil {
		holder = nobody
	}
	return given, holder
}

// nobody is the uid of no account.
const nobody = ^uint32(0)

// load reads what an earlier agent did not finish. The residue of a grant whose baseline is damaged is reported as
// unknown.
func (w *ResidueWatcher) load() {
	names, err := w.Spool.List(spool.PrivilegesDir)
	if err != nil {
		w.Log.Error("what stood before grants is not known", "error", err)
	}
	for _, name := range names {
		stem, isBase := strings.CutSuffix(name, ".base")
		data, err := w.Spool.Read(spool.PrivilegesDir, name)
		switch {
		case err != nil:
		case name == "last":
			err = statement.DecodeStrict(data, &w.Last)
		case isBase:
			var b baseline
			err = statement.DecodeStrict(data, &b)
			w.Baselines[broker.Stem(stem)] = &b
		}
		if err != nil {
			w.Log.Error("what stood before is torn", "file", name, "error", err)
		}
	}
	w.standing = loadStanding(w.ResidueConfig)
}

// MarkEnded marks as ended the grants that ended while no agent ran.
func (w *ResidueWatcher) MarkEnded(hasEnded func(broker.Stem) bool) {
	for _, stem := range slices.Collect(maps.Keys(w.Baselines)) {
		if hasEnded(stem) {
			w.GrantEnded(stem)
		}
	}
}

// Run makes a look whenever one is due, until ctx ends.
func (w *ResidueWatcher) Run(ctx context.Context) {
	if w.Look == nil {
		return
	}
	for pause := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-w.Clock.After(max(pause, settlePause)):
		}
		begun := w.Clock.Boot()
		if w.due() {
			w.Compare(ctx)
		}
		pause = min(pauseFactor*(w.Clock.Boot()-begun), maxPause)
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-w.Clock.After(maxPause):
		}
	}
}

// due reports whether a look is needed now.
func (w *ResidueWatcher) due() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.ended) > 0 || w.snapshotDue || w.Last.Hash == "" || w.Last.Enforcing != w.IsEnforcing() ||
		w.Clock.Wall().Sub(w.Last.At).Abs() > maxSnapshotAge
}

// Compare makes one look and reports the residue of the grants that ended before it.
func (w *ResidueWatcher) Compare(ctx context.Context) {
	w.mu.Lock()
	ended := slices.Sorted(maps.Keys(w.ended)) // grants that end from now on are compared with the next look
	opened := slices.Collect(maps.Keys(w.Baselines))
	w.snapshotDue = false
	w.mu.Unlock()
	w.saveBaselines()
	found, err := w.Look(ctx)
	var now snapshotRef
	if err == nil {
		now, err = w.saveSnapshot(found)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		w.tries++
		w.Log.Error("the privileged surface is not known, trying again", "tries", w.tries, "error", err)
		if w.tries < MaxTries {
			w.mu.Lock()
			w.snapshotDue = true
			w.mu.Unlock()
			return
		}
	} else {
		w.tries = 0
		w.standing.report(w.ResidueConfig, found)
	}
	for _, stem := range ended {
		w.report(stem, found.Snapshot, err)
	}
	w.mu.Lock()
	for _, stem := range opened {
		if b := w.Baselines[stem]; err == nil && b != nil && b.First.Hash == "" {
			b.First, w.dirty[stem] = now, true
		}
	}
	for stem, b := range w.Baselines {
		// it opened during the very first look
		if err == nil && b.Before.Hash == "" && b.First.Hash == "" {
			b.First, w.dirty[stem] = now, true
		}
	}
	if err == nil {
		w.Last = now
	}
	w.mu.Unlock()
	w.saveBaselines()
	w.removeUnusedSnapshots()
}

// report reports what remains after a grant, and removes its baseline.
func (w *ResidueWatcher) report(stem broker.Stem, after privileges.Snapshot, unknown error) {
	w.mu.Lock()
	b := *w.Baselines[stem]
	w.mu.Unlock()
	items := w.Processes.Left(stem, b)
	items = append(items, w.changes(b, after, unknown)...)
	if len(items) > 0 {
		if len(b.With) > 0 {
			items = append(items, "beside: "+grantsOf(b.With)+": open in the same time")
		}
		w.Log.Warn("RESIDUE: something privileged differs after a grant", "grant", stem.Grant(), "person", b.Person,
			"items", LimitItems(items))
		w.Reports.Put(statement.Report{What: statement.ResidueFound, Grant: string(stem.Grant()), Service: "pim-hostd",
			At: w.Clock.Now(), Items: LimitItems(items)})
		w.Reports.WriteQueued()
	}
	w.mu.Lock()
	delete(w.Baselines, stem)
	delete(w.ended, stem)
	delete(w.dirty, stem)
	w.mu.Unlock()
	w.Processes.forget(stem)
	if err := atomicfile.Remove(w.Spool.Path(spool.PrivilegesDir, string(stem)+".base")); err != nil {
		w.Log.Error("residue may be filed again", "grant", stem.Grant(), "error", err)
	}
}

func grantsOf(stems []broker.Stem) string {
	var ids []string
	for _, stem := range stems {
		ids = append(ids, string(stem.Grant()))
	}
	return strings.Join(ids, ", ")
}

// changes lists the differences to the baseline of a grant. It marks those that were there at the first look after
// the grant opened, because they may be older than the grant.
func (w *ResidueWatcher) changes(b baseline, after privileges.Snapshot, unknown error) []string {
	before, err := w.loadSnapshot(b.Before)
	first, errFirst := w.loadSnapshot(b.First)
	switch {
	case unknown != nil:
		return []string{"unknown: surface: it could not be read: " + privileges.Printable(unknown.Error())}
	case b.Before.Hash == "" && b.First.Hash == "", err != nil && errFirst != nil:
		return []string{"unknown: surface: what it was before the window is not known"}
	case b.Before.Hash == "" || err != nil:
		return append(privileges.Diff(first, after), leftOut(first, after)...)
	case b.First.Hash == "" || errFirst != nil || b.First.Hash == b.Before.Hash:
		return append(privileges.Diff(before, after), leftOut(before, after)...)
	}
	lines := privileges.Diff(before, after)
	early := privileges.Diff(before, first)
	for i, line := range lines {
		if slices.Contains(early, line) {
			lines[i] = line + " (by " + b.First.At.UTC().Format(time.RFC3339) + ", perhaps before the window)"
		}
	}
	return append(lines, leftOut(before, after)...)
}

func leftOut(before, after privileges.Snapshot) []string {
	var lines []string
	for _, line := range after.LeftOut {
		lines = append(lines, "left out: after: "+line)
	}
	for _, line := range before.LeftOut {
		if !slices.Contains(after.LeftOut, line) {
			lines = append(lines, "left out: before: "+line)
		}
	}
	return lines
}

// LimitItems shortens items to what a report may hold. If some are left out, the last item says how many.
func LimitItems(items []string) []string {
	out := make([]string, 0, min(len(items), statement.MaxItems))
	for _, item := range items {
		if len(out) == statement.MaxItems-1 && len(items) > statement.MaxItems {
			return append(out, fmt.Sprintf("and %d more", len(items)-len(out)))
		}
		out = append(out, text.Shorten(item, statement.MaxItem))
	}
	return out
}

// saveSnapshot writes a snapshot into the spool. The hash of its entries is its name, so that equal snapshots are
// stored once.
func (w *ResidueWatcher) saveSnapshot(found privileges.Look) (snapshotRef, error) {
	p := found.Snapshot
	entries, err := json.Marshal(p.Entries, json.Deterministic(true))
	if err != nil {
		return snapshotRef{}, err
	}
	now := snapshotRef{Hash: statement.HashOf(entries).String(), At: p.At, Enforcing: found.Enforcing}
	w.Spool.Lock()
	defer w.Spool.Unlock()
	if !w.Spool.Has(spool.PrivilegesDir, now.Hash+".print") {
		if err := w.Spool.PutJSON(p, spool.PrivilegesDir, now.Hash+".print"); err != nil {
			return snapshotRef{}, err
		}
	}
	return now, w.Spool.PutJSON(now, spool.PrivilegesDir, "last")
}

func (w *ResidueWatcher) loadSnapshot(l snapshotRef) (p privileges.Snapshot, err error) {
	if l.Hash == "" {
		return p, errors.New("there was no look")
	}
	data, err := w.Spool.Read(spool.PrivilegesDir, l.Hash+".print")
	if err != nil {
		return p, err
	}
	return p, statement.DecodeStrict(data, &p)
}

// saveBaselines writes changed baselines into the spool, for the next agent.
func (w *ResidueWatcher) saveBaselines() {
	w.mu.Lock()
	changed := map[broker.Stem]baseline{}
	for stem := range w.dirty {
		changed[stem] = *w.Baselines[stem]
	}
	clear(w.dirty)
	w.mu.Unlock()
	w.Spool.Lock()
	defer w.Spool.Unlock()
	for stem, b := range changed {
		if err := w.Spool.PutJSON(b, spool.PrivilegesDir, string(stem)+".base"); err != nil {
			w.Log.Error("what stood before a grant is in memory only", "grant", stem.Grant(), "error", err)
		}
	}
}

// removeUnusedSnapshots removes snapshots that no baseline refers to.
func (w *ResidueWatcher) removeUnusedSnapshots() {
	w.mu.Lock()
	used := map[string]bool{w.Last.Hash: true}
	for _, b := range w.Baselines {
		used[b.Before.Hash], used[b.First.Hash] = true, true
	}
	w.mu.Unlock()
	names, err := w.Spool.List(spool.PrivilegesDir)
	for _, name := range names {
		if print, is := strings.CutSuffix(name, ".print"); is && !used[print] {
			err = errors.Join(err, atomicfile.Remove(w.Spool.Path(spool.PrivilegesDir, name)))
		}
	}
	if err != nil {
		w.Log.Error("old looks not dropped", "error", err)
	}
}
