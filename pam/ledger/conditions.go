package ledger

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/spool"
)

// This file computes what a host says about itself. It has no list of reasons to refuse: it makes up a new grant for
// each role, and asks MayStartPart, as a login does. So a new reason to refuse shows in `pim-ssh host list` by itself.

// curedError is a reason to refuse, with the finding that names it and its cure.
type curedError struct {
	error
	finding finding.Finding
}

// Unwrap returns the reason.
func (e *curedError) Unwrap() error { return e.error }

// Warnings are findings that parts of the agent make while it runs, one for each id. The zero value has none. It is
// safe for concurrent use.
type Warnings struct {
	mu   sync.Mutex
	byID map[finding.ID]finding.Finding
}

// Set adds a warning, or replaces the one with the same id.
func (w *Warnings) Set(f finding.Finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byID == nil {
		w.byID = map[finding.ID]finding.Finding{}
	}
	w.byID[f.ID] = f
}

// Clear removes the warning with this id, if there is one.
func (w *Warnings) Clear(id finding.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byID, id)
}

// All returns the warnings, sorted by id.
func (w *Warnings) All() []finding.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.SortedFunc(maps.Values(w.byID), func(a, b finding.Finding) int { return cmp.Compare(a.ID, b.ID) })
}

// Condition is a finding, with what a new grant could not start because of it.
type Condition struct {
	finding.Finding
	Parts    []finding.Part       // sorted; of Logins, Sudo and Groups
	Roles    []statement.RoleName // sorted
	AllRoles bool                 // Roles are all that reach this host
}

// MaxHarmlessSkew is how many seconds the clocks of host and broker may differ without a finding.
const MaxHarmlessSkew statement.Seconds = 10

// Conditions returns the findings, and one more for each other reason why a grant that brokers opened at this moment
// would be refused. Those that refuse something come first. This host's clock is skew ahead of the brokers'.
func (s Snapshot) Conditions(found []finding.Finding, skew statement.Seconds) []Condition {
	var all conditions
	for _, f := range found {
		all = append(all, Condition{Finding: f})
	}
	if max(skew, -skew) <= MaxHarmlessSkew {
		skew = 0
	}
	samples := s.sampleGrants(s.Now().Add(-skew))
	for _, g := range samples {
		for _, part := range partsOf(g) {
			if err := s.MayStartPart(part, g); err != nil {
				all.add(s.findingOf(err, found), part, g.Role)
			}
			all.addFailures(found, part, g)
		}
	}
	for i := range all {
		all[i].AllRoles = len(all[i].Roles) == len(samples)
	}
	slices.SortStableFunc(all, func(a, b Condition) int { return min(len(b.Parts), 1) - min(len(a.Parts), 1) })
	return all
}

type conditions []Condition

func (all *conditions) add(f finding.Finding, part finding.Part, role statement.RoleName) {
	i := slices.IndexFunc(*all, func(c Condition) bool { return c.ID == f.ID && c.Where == f.Where })
	if i < 0 {
		i, *all = len(*all), append(*all, Condition{Finding: f})
	}
	c := &(*all)[i]
	c.Parts, c.Roles = withSorted(c.Parts, part), withSorted(c.Roles, role)
}

func (all *conditions) addFailures(found []finding.Finding, part finding.Part, g broker.Grant) {
	for _, f := range found {
		if fails(f, part, g) || withholdsAccountOf(f, part, g) {
			all.add(f, part, g.Role)
		}
	}
}

func withSorted[T cmp.Ordered](sorted []T, one T) []T {
	if at, has := slices.BinarySearch(sorted, one); !has {
		return slices.Insert(sorted, at, one)
	}
	return sorted
}

// sampleGrants makes up a grant that begins at a time for each role that reaches this host. A host that no role
// reaches gets one for a login, so that it says what would keep its first role from working.
func (s Snapshot) sampleGrants(from statement.Time) []broker.Grant {
	doc := s.Chain.Current()
	sample := func(name statement.RoleName, role policy.Role) broker.Grant {
		return broker.Grant{ID: "g-new", Role: name, Hosts: []statement.HostName{s.Host.Name}, Reach: role.Hosts,
			Accounts: role.Accounts, Sudo: role.Sudo, Groups: role.Groups, Offline: role.Offline,
			Asked: max(from, s.Host.Restored+1, s.Host.Admitted), Newest: from, From: from,
			Until: from.Add(role.Default), Expires: doc.Expires}
	}
	var samples []broker.Grant
	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		if role := doc.Roles[name]; role.Hosts.Selects(s.Host.Name, s.Host.Labels) {
			samples = append(samples, sample(name, role))
		}
	}
	if len(samples) == 0 {
		return []broker.Grant{sample("", policy.Role{Hosts: policy.Selector{Names: []statement.HostName{s.Host.Name}},
			Accounts: []statement.Account{""}, Default: statement.Day,
			Offline: policy.Offline{Mode: policy.OfflineWindow}})}
	}
	return samples
}

// partsOf lists what a grant gives.
func partsOf(g broker.Grant) []finding.Part {
	var parts []finding.Part
	if len(g.Accounts) > 0 {
		parts = append(parts, finding.Logins)
	}
	if len(g.Sudo) > 0 {
		parts = append(parts, finding.Sudo)
	}
	if len(g.Groups) > 0 {
		parts = append(parts, finding.Groups)
	}
	return parts
}

// fails reports whether a part of a grant fails because of the finding, although the agent allows it.
func fails(f finding.Finding, part finding.Part, g broker.Grant) bool {
	return f.Fails.Has(part) &&
		(f.Account == "" || part != finding.Logins || slices.Contains(g.Accounts, f.Account))
}

// findingOf names a reason to refuse, and its cure.
func (s Snapshot) findingOf(err error, found []finding.Finding) finding.Finding {
	if cured := new(curedError); errors.As(err, &cured) {
		return cured.finding
	}
	f := finding.Finding{ID: "granting_stopped", Where: "agent", What: err.Error(), Next: "journalctl -u pim-hostd -p err",
		Kind: finding.Unfit}
	skewed := slices.IndexFunc(found, func(f finding.Finding) bool { return f.ID == "clock_skew" })
	disbelief := slices.IndexFunc(found, func(f finding.Finding) bool { return f.ID == "record_not_believed" })
	switch {
	case errors.As(err, new(StaleError)) && disbelief >= 0:
		return found[disbelief]
	case errors.As(err, new(StaleError)):
		f.ID, f.Kind, f.Next = "contact_stale", finding.Connection, "pim-hostd doctor"
	case errors.Is(err, ErrClockBehind):
		f.Next = "timedatectl"
	case errors.Is(err, ErrCopy):
		f.Next = "see THE LIFE OF A HOST in pim-hostd(8)"
	case s.Halt != nil && spool.IsDiskError(err):
		f.Next = "make room on the disk of /var/lib/pim-ssh, or mount it for writing"
	case s.Halt != nil:
	case s.Unfit != nil && errors.Is(err, s.Unfit):
		f.ID, f.Where, f.Next = "version_sudo", "sudo", "apt-get install sudo"
	case s.Now() >= s.Chain.Current().Expires:
		f.ID, f.Where, f.Next = "policy_expired", "policy", "ask a steward: pim-ssh policy sign"
	case skewed >= 0:
		return found[skewed]
	}
	return f
}
