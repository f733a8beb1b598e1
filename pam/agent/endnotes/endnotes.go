// Package endnotes collects what the report of a grant's end must mention: work that may continue, and programs that
// were stopped and need a repair. It keeps these facts across restarts and reboots. The agent does not use them to
// decide access.
package endnotes

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Kind is a kind of fact. Each fact also has a name, usually of a program. The values are saved.
type Kind string

// The kinds of fact.
const (
	Client        Kind = "client"         // a session ran this container client
	Moved         Kind = "moved"          // this process left the grant's unit, and still runs
	Unknown       Kind = "unknown"        // the agent could have missed one of those two; the name says why
	Packages      Kind = "packages"       // the end stopped this package manager
	Monitor       Kind = "monitor"        // the end stopped the helpers of rootless podman in this account
	SharedMonitor Kind = "shared-monitor" // that account belongs to a role
	Member        Kind = "member"         // this process outside the sessions was killed because it had the grant's groups
)

// KeepContainers is the advice for rootless containers in a role's account. Its argument is the account.
const KeepContainers = "to keep the containers of %[1]s running, add accept: [user_services %[1]s] to " +
	"/etc/pim-ssh/host.yaml (after mkdir -p /etc/pim-ssh), and run as root: pim-hostd enforce && " +
	"loginctl enable-linger %[1]s; any work in that account can then outlive a grant"

// sentences has the note for each kind, the most important first.
var sentences = []struct {
	kind      Kind
	continues bool
	format    string
}{
	{Client, true, "a session ran %s: work that it started in containers may continue, unrecorded; check with docker ps, docker top or the like"},
	{Moved, true, "processes left the grant's cgroup and may continue, unrecorded: %s"},
	{Unknown, true, "cannot tell whether work continues in a container or another cgroup, unrecorded: %s"},
	{Packages, false, "stopped %s, so packages may be half installed; "}, // followed by the repair
	{Monitor, false, "stopped the helpers of rootless podman; to repair it, run as %s: podman system migrate (again " +
		"if it crashes), and then start the containers"},
	{SharedMonitor, false, KeepContainers},
	{Member, false, "stopped processes outside its sessions that had its groups: %s"},
}

// maxNames limits the names of one kind for one grant, and maxLength their length in a note.
const maxNames, maxLength = 16, 120

// Facts holds the facts of all grants. It is safe for concurrent use, and only Load and Run wait for the disk.
type Facts struct {
	dir     *storage.AgentDir
	changed clock.Event
	repair  string // what to do after an interrupted package manager

	mu  sync.Mutex
	all map[broker.Stem]map[Kind][]string
}

// Load reads the facts that an earlier agent saved. After an error, the result is usable but lacks them.
func Load(dir *storage.AgentDir, packageRepair string) (*Facts, error) {
	f := &Facts{dir: dir, repair: packageRepair, changed: clock.NewEvent(), all: map[broker.Stem]map[Kind][]string{}}
	if !dir.Has(storage.EndNotesFile) {
		return f, nil
	}
	var saved map[broker.Stem]map[Kind][]string
	err := dir.ReadJSON(&saved, storage.EndNotesFile)
	maps.Copy(f.all, saved)
	return f, err
}

// Add notes a fact for each of the grants.
func (f *Facts) Add(kind Kind, name string, grants ...broker.Stem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	name = text.Printable(name)
	for _, stem := range grants {
		if f.all[stem] == nil {
			f.all[stem] = map[Kind][]string{}
		}
		if names := f.all[stem][kind]; len(names) < maxNames && !slices.Contains(names, name) {
			f.all[stem][kind] = append(names, name)
			f.changed.Set()
		}
	}
}

// Notes returns the facts of the grants as sentences, and whether any of them says that work may continue.
func (f *Facts) Notes(grants ...broker.Stem) (notes []string, continues bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range sentences {
		var names []string
		for _, stem := range grants {
			names = append(names, f.all[stem][s.kind]...)
		}
		names = lists.SortedSet(names)
		switch s.kind {
		case SharedMonitor:
			names = names[:min(len(names), 1)] // its command takes one account
		case Packages:
			s.format += f.repair
		}
		if len(names) > 0 {
			notes = append(notes, fmt.Sprintf(s.format, text.Shorten(text.Join(names, ", "), maxLength)))
			continues = continues || s.continues
		}
	}
	return notes, continues
}

// Run saves the facts after each change, until ctx ends. It drops those of grants that the host has forgotten.
func (f *Facts) Run(ctx context.Context, isKnown func(broker.Stem) bool) {
	for clock.Await(ctx, f.changed) || f.takeChange() {
		f.mu.Lock()
		maps.DeleteFunc(f.all, func(stem broker.Stem, _ map[Kind][]string) bool { return !isKnown(stem) })
		data, _ := json.Marshal(f.all) // Add keeps only valid text
		f.mu.Unlock()
		f.dir.Keep(data, storage.EndNotesFile)
		f.dir.Sync("")
	}
}

func (f *Facts) takeChange() bool {
	select {
	case <-f.changed:
		return true
	default:
		return false
	}
}
