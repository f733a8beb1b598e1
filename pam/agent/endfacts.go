package agent

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/daemons"
	"pim-ssh/pam/agent/endnotes"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// The end of a grant kills only its own processes. A container belongs to its runtime, so it keeps running, and so does
// a process that moved to another cgroup. This file finds out whether the report of the end must say so, and whether
// the end interrupted a program that needs a repair.

// inspectionWait limits how long a hung file system or a fork bomb can hold up the agent in one search for these facts.
const inspectionWait = 2 * time.Second

// callClients runs a method of a.clients that can block, and gives up on it after inspectionWait.
func (a *Agent) callClients(call func()) {
	if err := a.clientCalls.Do(func() error { call(); return nil }); err != nil {
		a.noteUnwatched("the agent timed out while watching for container clients")
	}
}

// noteClient is called when any process on the host starts a container client.
func (a *Agent) noteClient(program string, pid int) {
	stem, name, err := system.GrantOfProcessOrParent(pid)
	if err != nil {
		a.noteUnwatched("a container client exited before the agent saw who ran it")
	} else if stem != "" {
		s, _ := a.sessions.byName(name)
		a.facts.Add(endnotes.Client, program, append([]broker.Stem{stem}, s.Grants...)...)
	}
}

// noteUnwatched notes that any current session may have run a container client unseen.
func (a *Agent) noteUnwatched(why string) {
	for _, s := range a.sessions.list() {
		a.facts.Add(endnotes.Unknown, why, s.Grants...)
	}
}

func (a *Agent) noteIfBlind() {
	if a.clients.IsBlind() {
		a.noteUnwatched("pim-hostd cannot use fanotify on this host")
	}
}

func (a *Agent) saveFacts(ctx context.Context) {
	a.facts.Run(ctx, func(stem broker.Stem) bool {
		_, known := a.ledger.Lookup(stem)
		return known
	})
}

// noteDamage notes those of a session's processes that need a repair once they are killed.
func (a *Agent) noteDamage(stem broker.Stem, s system.Session, all daemons.Processes) {
	for _, p := range all {
		if slices.Contains(a.config.PackageManagers, p.Name) {
			a.facts.Add(endnotes.Packages, p.Name, stem)
		}
		if account := a.rootlessAccount(p, s.Account); account != "" {
			a.facts.Add(endnotes.Monitor, string(account), stem)
			if p.Name == "conmon" && a.isGrantOnly(account) { // only a container has a monitor
				a.facts.Add(endnotes.SharedMonitor, string(account), stem)
			}
		}
	}
}

// rootlessAccount returns the account of a helper of rootless podman, or "" for any other process. Under root, that
// need not be the session's account.
func (a *Agent) rootlessAccount(p system.Stat, ofSession statement.Account) statement.Account {
	if !daemons.IsPodmanHelper(p) {
		return ""
	}
	uid, err := system.RealUID(p.PID)
	if err != nil || uid == 0 {
		return ""
	}
	local, _ := a.inspections.Wait(func() (system.Passwd, error) { return system.ReadPasswd("/etc/passwd") })
	if i := slices.IndexFunc(local, func(account system.Account) bool { return account.UID == uid }); i >= 0 {
		return statement.Account(local[i].Name)
	}
	if ofSession != "root" {
		return ofSession
	}
	return statement.Account(fmt.Sprint("uid ", uid))
}

// noteVictims remembers what the end of a grant is about to kill. It does so once for each termination.
func (a *Agent) noteVictims(w *window) {
	if w.termination.IsNoted {
		return
	}
	w.termination.IsNoted = true
	for name, cgroup := range a.sessionCgroups(w.stem) {
		if s, known := a.sessions.byName(name); known {
			a.noteDamage(w.stem, s, daemons.Read(cgroup))
		}
	}
	if m := w.membership; len(m.Groups) > 0 { // after a timeout, the processes are still killed, but not named
		w.termination.Outside, _ = a.inspections.Wait(func() ([]system.Stat, error) { return m.OutsideUnits(), nil })
	}
}

// noteKilledMembers notes processes outside a grant's sessions that were killed because they had its groups.
func (a *Agent) noteKilledMembers(w *window, killed []system.Stat) {
	for _, p := range killed {
		a.facts.Add(endnotes.Member, p.Name, w.stem)
		if daemons.IsPodmanHelper(p) {
			a.facts.Add(endnotes.Monitor, string(w.membership.Account), w.stem)
		}
	}
}

// finalNotes returns all notes for the report of a grant's end, and whether work may continue. It also returns how
// many processes were killed outside the sessions.
func (a *Agent) finalNotes(w *window, g ledger.Grant) (notes []string, continues bool, killed int) {
	outside := lists.Drop(w.termination.Outside, system.Stat.IsRunning)
	a.noteKilledMembers(w, outside)

	// If the timers killed the sessions before the agent could look, only its journal shows an interrupted package manager.
	sessions, _ := w.termination.Found()
	wasMissed := sessions == 0 && len(a.sessions.ofGrant(w.stem)) > 0
	moved, err := a.inspections.Wait(func() ([]string, error) {
		if wasMissed {
			if journal, _ := os.ReadDir(a.config.PackageJournal); len(journal) > 0 {
				a.facts.Add(endnotes.Packages, a.config.PackageManagers[0], g.Stem)
			}
		}
		return a.observer.MovedProcesses(g.Grant, a.HasWindowFile)
	})
	if err != nil {
		a.facts.Add(endnotes.Unknown, "pim-hostd could not read all processes", w.stem)
	}
	for _, name := range moved {
		a.facts.Add(endnotes.Moved, name, w.stem)
	}

	// An extension also ends the sessions that began under the grants that it extends.
	stems := []broker.Stem{w.stem}
	for base := g; base.Extends != ""; base, _ = a.ledger.Lookup(base.Extends.Stem()) {
		stems = append(stems, base.Extends.Stem())
	}
	a.callClients(a.clients.Drain)
	notes, continues = a.facts.Notes(stems...)
	return append(notes, a.notesOnEnd(g, w.termination.Daemons)...), continues, len(outside)
}
