package ledger

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

// By default a finding only raises an alert: sessions continue, and new ones can start. The host withholds (blocks)
// only the kinds of access that would give more than a grant says, and all grants of roles that have "on_finding:
// withhold".

// partNames names each kind of access for the messages that say it is blocked.
var partNames = map[finding.Part]string{finding.Logins: "certificate login", finding.Sudo: "sudo", finding.SudoRules: "sudo",
	finding.Groups: "group membership by grant"}

// Findings holds this host's findings, and the kinds of access that they block. It is immutable after NewFindings.
type Findings struct {
	All      []finding.Finding
	Withheld map[finding.Part]error // why each kind of access is blocked
	// Past is set if some finding shows a way to get privileges without a grant, and describes the first such finding.
	// Roles with "on_finding: withhold" are then blocked.
	Past error
}

// NewFindings computes which kinds of access the findings block.
func NewFindings(findings []finding.Finding) Findings {
	f := Findings{All: findings, Withheld: map[finding.Part]error{}}
	for _, h := range findings {
		why := FindingError{h}
		if h.IsBypass() && f.Past == nil {
			f.Past = fmt.Errorf("grants can be bypassed on this host: %w", why)
		}
		for part := range partNames {
			if h.Kind != finding.Unread && h.Withholds.Has(part) && f.Withheld[part] == nil {
				f.Withheld[part] = why
			}
		}
	}
	return f
}

// SetFindings replaces this host's findings, and returns the previous ones. Findings can only block access, never allow
// it.
func (l *Ledger) SetFindings(now Findings) (before Findings) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before = l.findings
	l.findings = now
	if !slices.Equal(before.All, now.All) {
		l.changed.Set()
	}
	return before
}

// Parts returns the sorted names of the kinds of access that are blocked.
func (f Findings) Parts() []string {
	var parts []string
	for part := range f.Withheld {
		parts = append(parts, partNames[part])
	}
	return lists.SortedSet(parts)
}

// WhyRoleWithheld returns an error if a grant is blocked entirely, because grants can be bypassed on this host and its
// role has "on_finding: withhold".
func (s Snapshot) WhyRoleWithheld(g broker.Scope) error {
	if s.Findings.Past == nil || s.Chain.Current().Roles[g.Role].OnFinding != policy.OnFindingWithhold {
		return nil
	}
	return s.Findings.Past
}

// WhyWithheld returns an error if a problem on this host blocks one kind of access, such as sudo, although the grant is
// valid.
//
// There is an exception for a grant that allows any command as root: an unauthorised sudo rule does not block its sudo.
// That user gains nothing from the rule, and can use sudo to remove it.
func (s Snapshot) WhyWithheld(part finding.Part, g broker.Scope) error {
	why := s.Findings.Withheld[part]
	if part == finding.Sudo {
		if allowsAll(g) {
			why = nil
		}
		for _, all := range []error{s.Findings.Withheld[finding.SudoRules], s.SudoError} {
			if all != nil {
				why = all
			}
		}
	}

	if why == nil {
		return nil
	}
	return fmt.Errorf("%s is blocked on this host: %w", partNames[part], why)
}

func allowsAll(g broker.Scope) bool { return slices.ContainsFunc(g.Sudo, policy.IsFullRoot) }

// FindingError is the error for access that is blocked because of a finding.
type FindingError struct{ Finding finding.Finding }

func (e FindingError) Error() string { return e.Finding.What + " (see pim-hostd doctor)" }

// WhyAccountWithheld returns an error if a finding blocks a grant from using an account.
func (f Findings) WhyAccountWithheld(account statement.Account, g broker.Grant) error {
	for _, h := range f.All {
		if withholdsAccount(h, account, g) {
			return fmt.Errorf("this account is blocked on this host: %s (see pim-hostd doctor)", h.What)
		}
	}
	return nil
}

// withholdsAccount reports whether a finding blocks a grant from using an account. Grants with full root are exempt,
// because their holders can run anything anyway.
func withholdsAccount(f finding.Finding, account statement.Account, g broker.Grant) bool {
	return f.Where == string(account) && f.Kind != finding.Unread && !f.Accepted && f.Withholds.Has(finding.OneAccount) && !allowsAll(g.Scope)
}

// WithholdsAccountOf reports whether a finding blocks an account that the grant needs for the given kind of access.
func WithholdsAccountOf(f finding.Finding, part finding.Part, g broker.Grant) bool {
	account := statement.Account(f.Where)
	gives := (part == finding.Logins && slices.Contains(g.Accounts, account)) ||
		(part == finding.Sudo && slices.ContainsFunc(g.Sudo, func(r policy.SudoRule) bool { return r.As == account }))
	return gives && withholdsAccount(f, account, g)
}
