package health

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
)

// This file predicts whether a new grant would work on this host, for `pim-ssh host list`. It builds a sample grant for
// each role, and puts it through the same check as a real login (MayStartPart). So if a reason to refuse is added to
// that check, it is reported without any change here.

// effect is a finding plus its consequences: which kinds of access would fail for a new grant, and for which roles.
type effect struct {
	finding.Finding
	Parts    []finding.Part       // a sorted subset of Logins, Sudo and Groups
	Roles    []statement.RoleName // sorted
	AllRoles bool                 // Roles contains every role that applies to this host

	Unrecorded []statement.RoleName // the roles whose sessions may go unrecorded, sorted
}

// maxHarmlessSkew is how many seconds the clocks of host and broker may differ without a finding. It is a sixth of the
// skew that signed messages tolerate.
const maxHarmlessSkew statement.Seconds = 10

// effectsOf returns the effect of each finding, and adds a finding for every other reason why a grant issued now would
// be refused. Findings that block access come first.
func effectsOf(s ledger.Snapshot, found []finding.Finding) []effect {
	skew := s.Skew
	var all effects
	for _, f := range found {
		all = append(all, effect{Finding: f})
	}
	if max(skew, -skew) <= maxHarmlessSkew {
		skew = 0
	}

	samples := sampleGrants(s, s.Now().Add(-skew))
	for _, g := range samples {
		for _, part := range partsOf(g) {
			if err := s.MayStartPart(part, g); err != nil {
				all.add(findingOf(s, err, found), part, g.Role)
			}
			all.addFailures(found, part, g)
			all.addUnrecorded(part, g)
		}
	}

	for i := range all {
		all[i].AllRoles = len(all[i].Roles) == len(samples)
	}
	slices.SortStableFunc(all, func(a, b effect) int { return min(len(b.Parts), 1) - min(len(a.Parts), 1) })
	return all
}

type effects []effect

func (all *effects) add(f finding.Finding, part finding.Part, role statement.RoleName) {
	i := slices.IndexFunc(*all, func(c effect) bool { return c.ID == f.ID && c.Where == f.Where })
	if i < 0 {
		i = len(*all)
		*all = append(*all, effect{Finding: f})
	}
	c := &(*all)[i]
	c.Parts = withSorted(c.Parts, part)
	c.Roles = withSorted(c.Roles, role)
}

func (all *effects) addFailures(found []finding.Finding, part finding.Part, g broker.Grant) {
	for _, f := range found {
		if fails(f, part, g) || lacksRecording(f, part, g) || ledger.WithholdsAccountOf(f, part, g) {
			all.add(f, part, g.Role)
		}
	}
}

// addUnrecorded adds g's role to the Unrecorded list of each finding that would prevent its sessions from being
// recorded. It does so only if the role's recording is optional. If recording is required, such a session is refused
// and so never runs unrecorded.
func (all effects) addUnrecorded(part finding.Part, g broker.Grant) {
	for i, c := range all {
		if g.Record == policy.RecordOn && c.BreaksRecording(recordedParts[part], g.Logins()...) {
			all[i].Unrecorded = withSorted(c.Unrecorded, g.Role)
		}
	}
}

func withSorted[T cmp.Ordered](sorted []T, one T) []T {
	if at, has := slices.BinarySearch(sorted, one); !has {
		return slices.Insert(sorted, at, one)
	}
	return sorted
}

// sampleGrants returns a hypothetical grant with the given start time for each role that applies to this host. If no
// role applies yet, it returns a single generic login grant, so that problems are reported before the first role is
// added.
func sampleGrants(s ledger.Snapshot, from statement.Time) []broker.Grant {
	doc := s.Chain.Current()
	sample := func(name statement.RoleName, role policy.Role) broker.Grant {
		return broker.Grant{ID: "g-new", Role: name, Hosts: []statement.HostName{s.Host.Name}, Reach: role.Hosts,
			Accounts: role.Accounts, Sudo: role.Sudo, Groups: role.Groups, Offline: role.Offline,
			Account: finding.OwnAccounts, OwnAccount: role.OwnAccount, Record: role.Record,
			Asked: max(from, s.Host.Restored+1, s.Host.Admitted), Newest: from, From: from,
			Until: from.Add(role.Default), Expires: doc.Expires}
	}

	var samples []broker.Grant
	for _, name := range lists.SortedKeys(doc.Roles) {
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

// partsOf lists the kinds of access that a grant gives.
func partsOf(g broker.Grant) []finding.Part {
	var parts []finding.Part
	if len(g.Logins()) > 0 {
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

// fails reports whether the problem f would break the given kind of access for the grant g, as when sshd is not
// listening. It does not cover access that the agent blocks on purpose.
func fails(f finding.Finding, part finding.Part, g broker.Grant) bool {
	return f.Fails.Has(part) && (f.Where != finding.MadeAccounts || g.OwnAccount == policy.OwnAccountCreate) &&
		(f.Account == "" || part != finding.Logins || slices.Contains(g.Logins(), f.Account))
}

// recordedParts maps a kind of access to the value in Finding.Withholds that means "this access cannot be recorded".
var recordedParts = map[finding.Part]finding.Part{finding.Logins: finding.RecordedLogins, finding.Sudo: finding.RecordedSudo}

// lacksRecording reports whether the grant requires recording, and the problem f makes that impossible for the given
// kind of access. The agent then refuses that access.
func lacksRecording(f finding.Finding, part finding.Part, g broker.Grant) bool {
	return g.Record == policy.RecordRequired && f.BreaksRecording(recordedParts[part], g.Logins()...)
}

// findingOf converts a refusal from MayStartPart into a finding with a suggested next step.
func findingOf(s ledger.Snapshot, err error, found []finding.Finding) finding.Finding {
	if withheld := (ledger.FindingError{}); errors.As(err, &withheld) {
		return withheld.Finding
	}

	f := finding.New(finding.GrantingStopped, "agent", err.Error(), "journalctl -u pim-hostd -p err")
	skewed := slices.IndexFunc(found, func(f finding.Finding) bool { return f.ID == finding.ClockSkew })
	disbelief := slices.IndexFunc(found, func(f finding.Finding) bool { return f.ID == finding.AuditLogNotBelieved })
	switch {
	case errors.As(err, new(ledger.StaleError)) && disbelief >= 0:
		return found[disbelief]
	case errors.As(err, new(ledger.StaleError)):
		f.ID = finding.ContactStale
		f.Kind = finding.Connection
		f.Next = "pim-hostd doctor"
	case errors.Is(err, ledger.ErrClockBehind):
		f.Next = "timedatectl"
	case errors.Is(err, ledger.ErrCopy):
		f.Next = storage.CloneHint
	case errors.Is(err, policy.ErrFork):
		f.Next = storage.ForkHint
	case s.Stopped != nil:
	case s.SudoError != nil && errors.Is(err, s.SudoError):
		f.ID = finding.VersionSudo
		f.Where = "sudo"
		f.Next = "pim-hostd doctor"
	case s.Now() >= s.Chain.Current().Expires:
		f.ID = finding.PolicyExpired
		f.Where = "policy"
		f.Next = "ask a steward: pim-ssh policy renew"
	case skewed >= 0:
		return found[skewed]
	}
	return f
}
