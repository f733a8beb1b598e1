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
	ID    ID     `json:"id"`
	Where string `json:"where"` // the file, program or account concerned; host.yaml names it, so never reword it
	// Describes the problem; never reword it for an acceptable finding, because brokers compare the text.
	What      string `json:"what"`
	Next      string `json:"next"` // tells the user what to do about it
	Kind      Kind   `json:"kind,omitzero"`
	Withholds Parts  `json:"withholds,omitzero"` // what the agent refuses because of it
	Accepted  bool   `json:"accepted,omitzero"`  // root has accepted the finding in host.yaml

	Fails   Parts             `json:"fails,omitzero"`   // what sshd or sudo refuses although the agent allows it
	Account statement.Account `json:"account,omitzero"` // if set, logins fail, or lack a recording, only as this account
}

// OwnAccounts is the Account of a finding that breaks only logins to users' own accounts.
const OwnAccounts statement.Account = "own.accounts"

// MadeAccounts is the Where of an OwnAccountsClosed finding that affects only accounts that the host creates.
const MadeAccounts = "made accounts"

// Kind says what a finding means for grants.
type Kind string

// The closed set of kinds.
const (
	// Written means that a file that enforce wrote was changed. The agent restores it, and blocks access only if that
	// fails.
	Written Kind = "written"
	// Mended is like Written, but the change only locks somebody out or keeps break-glass sessions from expiring.
	Mended Kind = "mended"
	// Widens means that our certificates, rules or groups would give more than a grant allows. That kind of access is
	// blocked.
	Widens Kind = "widens"
	// OtherWay: somebody can get privileges without a grant. Grants continue.
	OtherWay Kind = "other_way"
	// Unread means that a file cannot be read, or that a tool rejects it. The parts in Withholds stay blocked only if
	// an earlier finding had already blocked them.
	Unread Kind = "unread"
	// Unfit: the host cannot do its work, or needs a repair. Nobody gains a privilege.
	Unfit Kind = "unfit"
	// Connection: like Unfit, but brokers notice it themselves.
	Connection Kind = "connection"
	// Warning: the host cannot tell whether it gives anyone access. Only `pim-hostd doctor` looks for it, and still succeeds.
	Warning Kind = "warning"
)

// Part is one kind of access that a grant gives.
type Part string

// The closed set of parts.
const (
	Logins     Part = "logins"     // logins by certificate
	Sudo       Part = "sudo"       // sudo under grants that do not allow everything as root; PAM refuses it
	SudoRules  Part = "sudo_rules" // sudo under all grants; their rules are removed, because sudo does not ask PAM
	Groups     Part = "groups"     // Unix groups
	OneAccount Part = "account"    // logins and sudo as the account in Where

	RecordedLogins Part = "recorded_logins" // logins under roles with record: required
	RecordedSudo   Part = "recorded_sudo"   // sudo under such roles
)

// Parts is a set of parts. It is a string with spaces between them, so that findings can be compared with ==.
type Parts string

// EveryPart is the Fails of a finding under which no new grant works.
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

// IsWayPast reports whether somebody may get privileges without a grant, and root has not accepted that. A kind that
// this version does not know counts as such.
func (f Finding) IsWayPast() bool {
	return !f.Accepted && !slices.Contains([]Kind{Mended, Unread, Unfit, Connection, Warning}, f.Kind)
}

// IsRepairable reports whether `pim-hostd enforce` repairs the finding.
func (f Finding) IsRepairable() bool { return f.Kind == Written || f.Kind == Mended }

// Name returns "ID WHERE", by which host.yaml accepts a finding.
func (f Finding) Name() string { return string(f.ID) + " " + f.Where }

// FromSomeAddresses is the Where of BreakglassSSHD if sshd admits custodians, but not from everywhere.
const FromSomeAddresses = "sshd from some addresses"

// IsAcceptable reports whether host.yaml can accept the finding: an OtherWay, or something that an administrator may
// intend and the host cannot know.
func (f Finding) IsAcceptable() bool {
	return f.Kind == OtherWay || f.Kind == Warning || f.ID == ConsoleClosed || f.ID == SSHDPort || f.ID == UserServices ||
		f.ID == AddressStale || f.ID == SSHDSpecialFile || (f.ID == BreakglassSSHD && f.Where == FromSomeAddresses)
}

// Distinct keeps the first finding of each Name. It modifies found.
func Distinct(found []Finding) []Finding {
	seen := map[string]bool{}
	return slices.DeleteFunc(found, func(f Finding) bool {
		again := seen[f.Name()]
		seen[f.Name()] = true
		return again
	})
}
