package ledger

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// A finding raises an alarm and locks nothing: what runs under grants continues, and new starts are allowed. Only the
// part of grants that would give more than they say is withheld, and all grants of roles that ask for it
// (on_finding).

// Finding is one finding on this host, in the words of `pim-hostd doctor`.
type Finding struct {
	ID        string `json:"id"`
	Where     string `json:"where"`
	What      string `json:"what"`
	Next      string `json:"next"`
	Kind      Kind   `json:"kind,omitzero"`
	Withholds string `json:"withholds,omitzero"` // parts of grants, with spaces between them; see enforce.Meaning
	Accepted  bool   `json:"accepted,omitzero"`  // by root, in host.yaml

	// parts of grants that fail although the agent allows them, with spaces between them: sshd or sudo refuses
	Fails   string            `json:"fails,omitzero"`
	Account statement.Account `json:"account,omitzero"` // if set, logins fail only as this account
}

// Kind is what a finding means for grants. Package enforce decides which finding has which kind, and defines the
// words.
type Kind string

// These are the kinds that the agent treats differently. Every kind but the last four is a way past the grants.
const (
	Written    Kind = "written"    // ApplyPolicy repairs it
	Mended     Kind = "mended"     // ApplyPolicy repairs it, and it is no way past the grants
	Unread     Kind = "unread"     // something cannot be read: the last known state still counts
	Unfit      Kind = "unfit"      // no way past the grants
	Connection Kind = "connection" // no way past the grants, and brokers notice it themselves
)

// Part is a part of what a grant gives.
type Part string

// The closed set of parts.
const (
	Logins    Part = "logins"
	Sudo      Part = "sudo"       // of grants that do not allow everything as root
	SudoRules Part = "sudo_rules" // of all grants, whose rules are removed too, because sudo does not ask PAM
	Groups    Part = "groups"
)

// partNames names what does not start while a part is withheld.
var partNames = map[Part]string{Logins: "logins by certificate", Sudo: "sudo", SudoRules: "sudo",
	Groups: "groups by grant"}

// WithholdsPart reports whether the finding withholds a part of grants.
func (f Finding) WithholdsPart(part Part) bool {
	return slices.Contains(strings.Fields(f.Withholds), string(part))
}

// IsWayPast reports whether somebody may get privileges through the finding without a grant, and root has not
// accepted that.
func (f Finding) IsWayPast() bool {
	return !f.Accepted && !slices.Contains([]Kind{Mended, Unread, Unfit, Connection}, f.Kind)
}

// Findings is what is known of this host's findings. Only the watch writes it, under the ledger's lock.
type Findings struct {
	All      []Finding
	Withheld map[Part]error // why a part of grants starts nothing
	// the first way past the grants, for roles that are withheld because of one; nil: there is none
	Past error
}

// NewFindings computes which parts of grants some findings withhold.
func NewFindings(findings []Finding) Findings {
	f := Findings{All: findings, Withheld: map[Part]error{}}
	for _, h := range findings {
		why := &curedError{fmt.Errorf("%s (pim-hostd doctor)", h.What), h}
		if h.IsWayPast() && f.Past == nil {
			f.Past = fmt.Errorf("there is a way past the grants here: %w", why)
		}
		for part := range partNames {
			if h.Kind != Unread && h.WithholdsPart(part) && f.Withheld[part] == nil {
				f.Withheld[part] = why
			}
		}
	}
	return f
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
func (f Facts) WhyRoleWithheld(g broker.Grant) error {
	if f.Findings.Past == nil || f.Chain.Current().Roles[g.Role].OnFinding != policy.OnFindingWithhold {
		return nil
	}
	return f.Findings.Past
}

// WhyWithheld returns an error if one part of a grant is withheld, though the grant is live. Grants that allow
// everything as root keep sudo: a sudo rule that somebody planted gives them nothing more, and their holders can
// remove it.
func (f Facts) WhyWithheld(part Part, g broker.Grant) error {
	why := f.Findings.Withheld[part]
	if part == Sudo {
		if allowsAll(g) {
			why = nil
		}
		for _, all := range []error{f.Findings.Withheld[SudoRules], f.Unfit} {
			if all != nil {
				why = all
			}
		}
	}
	if why == nil {
		return nil
	}
	return fmt.Errorf("%s: withheld on this host: %w", partNames[part], why)
}

func allowsAll(g broker.Grant) bool {
	return slices.ContainsFunc(g.Sudo,
		func(r policy.SudoRule) bool { return r.As == "root" && slices.Contains(r.Commands, policy.All) })
}
