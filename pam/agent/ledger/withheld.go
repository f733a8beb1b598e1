package ledger

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
)

// A finding raises an alarm and locks nothing: what runs under grants continues, and new starts are allowed. Only the
// part of grants that would give more than they say is withheld, and all grants of roles that ask for it
// (on_finding).

// partNames names what does not start while a part is withheld.
var partNames = map[finding.Part]string{finding.Logins: "certificate login", finding.Sudo: "sudo", finding.SudoRules: "sudo",
	finding.Groups: "group membership by grant"}

// Findings is this host's findings, and what they withhold. It is never changed once NewFindings has made it.
type Findings struct {
	All      []finding.Finding
	Withheld map[finding.Part]error // why a part of grants starts nothing
	// the first way past the grants, for roles that are withheld because of one; nil: there is none
	Past error
}

// NewFindings computes which parts of grants some findings withhold.
func NewFindings(findings []finding.Finding) Findings {
	f := Findings{All: findings, Withheld: map[finding.Part]error{}}
	for _, h := range findings {
		why := FindingError{h}
		if h.IsWayPast() && f.Past == nil {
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

// SetFindings replaces this host's findings, and returns those before. Findings only withhold: none allows a start.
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

// Parts lists what is withheld, sorted.
func (f Findings) Parts() []string {
	var parts []string
	for part := range f.Withheld {
		parts = append(parts, partNames[part])
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}

// WhyRoleWithheld returns an error if a grant is withheld on this host as a whole: there is a way past the grants,
// and the role asks to be withheld then.
func (s Snapshot) WhyRoleWithheld(g broker.Grant) error {
	if s.Findings.Past == nil || s.Chain.Current().Roles[g.Role].OnFinding != policy.OnFindingWithhold {
		return nil
	}
	return s.Findings.Past
}

// WhyWithheld returns an error if one part of a grant is withheld, though the grant is live. Grants that allow
// everything as root keep sudo: a sudo rule that somebody planted gives them nothing more, and their holders can
// remove it.
func (s Snapshot) WhyWithheld(part finding.Part, g broker.Grant) error {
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

func allowsAll(g broker.Grant) bool { return slices.ContainsFunc(g.Sudo, policy.IsFullRoot) }

// FindingError is the reason why a finding withholds something.
type FindingError struct{ Finding finding.Finding }

func (e FindingError) Error() string { return e.Finding.What + " (see pim-hostd doctor)" }

// WhyAccountWithheld returns an error if a grant may start nothing as an account.
func (f Findings) WhyAccountWithheld(account statement.Account, g broker.Grant) error {
	for _, h := range f.All {
		if withholdsAccount(h, account, g) {
			return fmt.Errorf("this account is blocked on this host: %s (see pim-hostd doctor)", h.What)
		}
	}
	return nil
}

// withholdsAccount spares grants that allow everything as root: their holders can start anything anyway.
func withholdsAccount(f finding.Finding, account statement.Account, g broker.Grant) bool {
	return f.Where == string(account) && f.Kind != finding.Unread && !f.Accepted && f.Withholds.Has(finding.OneAccount) && !allowsAll(g)
}

// WithholdsAccountOf reports whether the finding withholds an account that a part of a grant gives.
func WithholdsAccountOf(f finding.Finding, part finding.Part, g broker.Grant) bool {
	account := statement.Account(f.Where)
	gives := (part == finding.Logins && slices.Contains(g.Accounts, account)) ||
		(part == finding.Sudo && slices.ContainsFunc(g.Sudo, func(r policy.SudoRule) bool { return r.As == account }))
	return gives && withholdsAccount(f, account, g)
}
