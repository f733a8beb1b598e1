// Package finding defines the result of a host check: the Finding type, the finding ids, and which kinds of access each
// finding blocks.
//
// It contains no checks and never examines the host: package doctor has the checks, and doctor/health schedules them. A
// finding raises an alert but does not end a grant. It blocks only the kinds of access (logins, sudo or groups) that
// would otherwise give more than the grant says.
//
// Read id.go for the ids and meaning.go for their effects. pim-hostd(8) explains each id.
package finding

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// Finding is one thing that is wrong with a host. Its JSON is that of `pim-hostd doctor -o json`.
type Finding struct {
	ID ID `json:"id"`
	// The file, program or account concerned; never reword this text, because host.yaml accepts findings by it.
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

// MadeAccounts is the value of Finding.Where if an OwnAccountsClosed finding affects only accounts that the host
// creates.
const MadeAccounts = "made accounts"

// Kind says what a finding means for grants.
type Kind string

// These are all the kinds of finding.
const (
	// Written means that a file that enforce wrote was changed. The agent restores it, and blocks access only if that
	// fails.
	Written Kind = "written"
	// Mended also means that a file that enforce wrote was changed, and the agent restores it. Unlike with Written, the
	// change is no bypass of grants: it only locks somebody out, or keeps break-glass sessions from expiring.
	Mended Kind = "mended"
	// Widens means that our certificates, rules or groups would give more than a grant allows. That kind of access is
	// blocked.
	Widens Kind = "widens"
	// OtherWay: somebody can get privileges without a grant. Grants continue.
	OtherWay Kind = "other_way"
	// Unread means that a check could not run, because a file is unreadable or a tool rejects it. Such a finding blocks
	// nothing new. Its Withholds field lists the kinds of access that could not be checked, for which earlier findings
	// stay in effect.
	Unread Kind = "unread"
	// Unfit: the host cannot do its work, or needs a repair. Nobody gains a privilege.
	Unfit Kind = "unfit"
	// Connection means a problem that the brokers notice without a report, such as a host that cannot reach them. The
	// host cannot do its work, but nobody gains a privilege.
	Connection Kind = "connection"
	// Warning means that the host cannot tell whether the problem gives anyone access. Only `pim-hostd doctor` checks
	// for such problems, and they do not make it fail.
	Warning Kind = "warning"
)

// Part is one kind of access that a grant gives.
type Part string

// These are all the kinds of access that a finding can block.
const (
	Logins Part = "logins" // logins by certificate
	Sudo   Part = "sudo"   // sudo under grants without full root; the agent refuses it when PAM asks
	// SudoRules is sudo under any grant. The agent blocks it by removing the grants' sudo rules, which works even if
	// sudo does not ask PAM.
	SudoRules  Part = "sudo_rules"
	Groups     Part = "groups"  // Unix groups
	OneAccount Part = "account" // logins and sudo as the account in Finding.Where

	RecordedLogins Part = "recorded_logins" // logins under roles with record: required
	RecordedSudo   Part = "recorded_sudo"   // sudo under roles with "record: required"
)

// Parts is a set of parts. It is a string with spaces between them, so that findings can be compared with ==.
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

// SpoilsRecording reports whether the finding prevents a complete session recording. part is RecordedSudo, or
// RecordedLogins for a login to one of the given accounts.
func (f Finding) SpoilsRecording(part Part, accounts ...statement.Account) bool {
	return f.Withholds.Has(part) && (f.Account == "" || slices.Contains(accounts, f.Account))
}

// IsWayPast reports whether the finding is a bypass, which may give privileges without a grant, and root has not
// accepted it. A Kind that this version does not know counts as a bypass.
func (f Finding) IsWayPast() bool {
	return !f.Accepted && !slices.Contains([]Kind{Mended, Unread, Unfit, Connection, Warning}, f.Kind)
}

// IsRepairable reports whether `pim-hostd enforce` repairs the finding.
func (f Finding) IsRepairable() bool { return f.Kind == Written || f.Kind == Mended }

// Name returns "ID WHERE", by which host.yaml accepts a finding.
func (f Finding) Name() string { return string(f.ID) + " " + f.Where }

// FromSomeAddresses is the value of Finding.Where for BreakglassSSHD if sshd admits custodians only from some
// addresses.
const FromSomeAddresses = "sshd from some addresses"

// IsAcceptable reports whether host.yaml can accept the finding. That is true for the kind OtherWay, and for conditions
// that an administrator may have intended.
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
