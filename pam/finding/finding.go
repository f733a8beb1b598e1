// Package finding defines the result of a host check: the Finding type, the finding ids, and which kinds of access each
// finding blocks.
//
// It contains no checks and never examines the host: package doctor runs most checks, doctor/health schedules them, and
// the agent adds the problems that it notices itself.
//
// By default, a finding does not end a grant. Some findings block a kind of access, such as logins or sudo, that could
// otherwise give more than the grant says, or escape a recording that the role requires. If a check cannot read its
// files, the access that it blocked earlier stays blocked. If a role has "on_finding: withhold", a way to bypass grants
// that host.yaml does not accept blocks that role on the host, and ends its sessions.
//
// Read id.go for the ids and meaning.go for their effects. pim-hostd(8) explains each id.
package finding

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// Finding is one thing that is wrong with a host. `pim-hostd doctor -o json` prints this struct.
type Finding struct {
	ID ID `json:"id"`
	// Where names the file, program or account that has the problem. Never reword it: administrators copy this text
	// into host.yaml to accept a finding.
	Where string `json:"where"`
	// What describes the problem. Never reword it for a finding that host.yaml can accept. Brokers remember the text of
	// accepted findings, and raise an alert if it changes.
	What      string `json:"what"`
	Next      string `json:"next"` // tells the user how to fix the problem
	Kind      Kind   `json:"kind,omitzero"`
	Withholds Parts  `json:"withholds,omitzero"` // the kinds of access that the agent refuses because of this finding
	Accepted  bool   `json:"accepted,omitzero"`  // root has accepted the finding in host.yaml

	// The kinds of access that sshd or sudo refuses, although the agent allows them.
	Fails   Parts             `json:"fails,omitzero"`
	Account statement.Account `json:"account,omitzero"` // if set, only logins to this account fail or go unrecorded
}

// OwnAccounts is the value of Finding.Account if only logins to users' personal accounts are affected.
const OwnAccounts statement.Account = "own.accounts"

// MadeAccounts is a special value of Finding.Where for the ID OwnAccountsClosed. It means that logins fail only for the
// accounts that pim-ssh creates, and not for all personal accounts.
const MadeAccounts = "made accounts"

// Kind says what a finding means for grants.
type Kind string

// These are all the kinds of finding.
const (
	// Written means that a file that enforce wrote was changed. The agent restores it, and blocks access only if that
	// fails.
	Written Kind = "written"
	// Restorable is like the Written kind: a file from `pim-hostd enforce` was changed, and the agent restores it. The
	// difference is that this change lets nobody bypass grants. It only locks somebody out, or keeps break-glass
	// sessions from expiring.
	Restorable Kind = "mended"
	// Widens means that, because of this problem, a grant's certificate, sudo rules or Unix groups would give more
	// access than was approved. The agent blocks the affected kind of access.
	Widens Kind = "widens"
	// OtherWay means that somebody can get privileges without a grant. Grants keep working.
	OtherWay Kind = "other_way"
	// Unread means that a check could not run, because a file is unreadable or a tool rejects it. Here the Withholds
	// field lists the kinds of access that could not be checked. Of those, the finding blocks only Commands itself, so
	// that a grant can still repair the host. If an earlier finding blocked another one, it stays blocked.
	Unread Kind = "unread"
	// Unfit: the host cannot do its work, or needs a repair. Nobody gains a privilege.
	Unfit Kind = "unfit"
	// Connection means a problem that the brokers notice without a report, such as a host that cannot reach them. The
	// host cannot do its work, but nobody gains a privilege.
	Connection Kind = "connection"
	// Warning means that the host cannot tell whether the problem matters. It is not reported to the brokers, and does
	// not make `pim-hostd doctor` fail.
	Warning Kind = "warning"
)

// Part is one kind of access that a grant gives.
type Part string

// These are all the kinds of access that a finding can block.
const (
	Logins Part = "logins" // logins by certificate
	Sudo   Part = "sudo"   // sudo under grants without full root; the agent refuses it when PAM asks
	// SudoRules stands for all sudo under grants. Unlike the Sudo constant, it includes grants with full root. The
	// agent blocks it by removing the grants' sudo rules, which works even if sudo does not ask PAM.
	SudoRules  Part = "sudo_rules"
	Groups     Part = "groups"  // Unix groups
	OneAccount Part = "account" // logins and sudo as the account in Finding.Where

	RecordedLogins Part = "recorded_logins" // logins under roles with record: required
	RecordedSudo   Part = "recorded_sudo"   // sudo under roles with "record: required"
	Commands       Part = "commands"        // logins under a grant for one command
)

// Parts is a set of kinds of access, such as "logins sudo". It is a space-separated string rather than a slice, so that
// findings can be compared with ==.
type Parts string

// EveryPart is the value of Finding.Fails for a problem that breaks every new grant.
const EveryPart = Parts(Logins + " " + Sudo + " " + Groups)

// All returns the parts of the set.
func (p Parts) All() []Part {
	var parts []Part
	for part := range strings.FieldsSeq(string(p)) {
		parts = append(parts, Part(part))
	}
	return parts
}

// Has reports whether a part is in the set.
func (p Parts) Has(part Part) bool { return slices.Contains(p.All(), part) }

// BreaksRecording reports whether the problem would keep a session from being recorded completely. For a sudo run, pass
// RecordedSudo. For a login, pass RecordedLogins and the accounts that the login may use.
func (f Finding) BreaksRecording(part Part, accounts ...statement.Account) bool {
	return f.Withholds.Has(part) && (f.Account == "" || slices.Contains(accounts, f.Account))
}

// IsBypass reports whether the finding may let somebody get privileges without a grant, and has not been accepted in
// host.yaml. To be safe, a Kind that this version does not know is assumed to give privileges.
func (f Finding) IsBypass() bool {
	return !f.Accepted && !slices.Contains([]Kind{Restorable, Unread, Unfit, Connection, Warning}, f.Kind)
}

// IsRepairable reports whether `pim-hostd enforce` repairs the finding.
func (f Finding) IsRepairable() bool { return f.Kind == Written || f.Kind == Restorable }

// Name returns "ID WHERE", by which host.yaml accepts a finding.
func (f Finding) Name() string { return string(f.ID) + " " + f.Where }

// FromSomeAddresses is the value of Finding.Where for BreakglassSSHD if sshd admits custodians only from some
// addresses.
const FromSomeAddresses = "sshd from some addresses"

// IsAcceptable reports whether an administrator may accept the finding as a known risk, by listing it in host.yaml.
// That is allowed for findings of the kinds OtherWay and Warning, and for a few conditions that may be intentional.
func (f Finding) IsAcceptable() bool {
	return f.Kind == OtherWay || f.Kind == Warning || f.ID == ConsoleClosed || f.ID == SSHDPort || f.ID == UserServices ||
		f.ID == AddressStale || f.ID == SSHDSpecialFile || (f.ID == BreakglassSSHD && f.Where == FromSomeAddresses)
}

// Distinct removes findings with duplicate names, keeping the first of each. It modifies the slice.
func Distinct(found []Finding) []Finding {
	seen := map[string]bool{}
	return slices.DeleteFunc(found, func(f Finding) bool {
		again := seen[f.Name()]
		seen[f.Name()] = true
		return again
	})
}
