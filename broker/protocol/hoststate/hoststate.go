package hoststate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// State is a host's current status, as reported by the host. Each State replaces the previous one. It is not in the
// audit log and does not affect access. It only tells users whether a grant would work on the host.
type State struct {
	Mode          statement.Mode `json:"mode"`
	Version       string         `json:"version"`        // pim-hostd's version
	PolicyVersion int            `json:"policy_version"` // the newest policy format version that the host can read
	// Checking is true if the list of findings may be incomplete. Either the host has not run the checks of `pim-hostd
	// doctor` yet, or it is still applying a policy revision.
	Checking bool `json:"checking,omitzero"`
	// Findings lists the host's problems. Those that block access come first.
	Findings []Finding `json:"conditions,omitempty"`
	More     int       `json:"more,omitzero"` // how many findings were left out

	// Tally is the host's signed message about how many reports it has sent; see ReportCount.
	Tally *statement.Proof `json:"tally,omitzero"`

	// Reaches lists the brokers that answered the host's last doctor check.
	Reaches []statement.BrokerName `json:"reaches,omitzero"`

	// RefusesP384 is true if the policy has no P-384 CA, and sshd would refuse the grants if it had one.
	RefusesP384 bool `json:"refuses_p384,omitzero"`
}

// Finding describes one problem on a host and how to fix it. If Refuses is empty, grants still work.
type Finding struct {
	ID    string `json:"id"` // as `pim-hostd doctor` prints it
	Where string `json:"where"`
	What  string `json:"what"`
	Next  string `json:"next"`

	Refuses  []string             `json:"refuses,omitempty"`  // what is blocked: "groups", "logins" or "sudo"
	Roles    []statement.RoleName `json:"roles,omitempty"`    // the affected roles, unless AllRoles is set
	AllRoles bool                 `json:"all_roles,omitzero"` // all roles, or more than MaxFindingRoles, are affected

	// Unrecorded lists up to MaxFindingRoles roles with `record: true` whose sessions still start but may not be
	// recorded.
	Unrecorded []statement.RoleName `json:"unrecorded,omitempty"`

	// WayPast marks a finding that reveals how to get privileges without a grant, so not every user may see it.
	WayPast bool `json:"way_past,omitzero"`

	// Issuer names an identity provider if the problem is that the host cannot fetch that provider's keys. This does
	// not count as blocking access, so the Refuses field stays empty. At worst, grants that depend on the provider are
	// delayed.
	Issuer statement.IssuerName `json:"issuer,omitzero"`
}

// RefusesEverything returns a finding that blocks all new grants on a host.
func RefusesEverything(id, what, next string) Finding {
	return Finding{ID: id, Where: "agent", What: what, Next: next, Refuses: []string{"groups", "logins", "sudo"},
		AllRoles: true}
}

// SilentID is the ID of the finding that Silent returns.
const SilentID = "silent"

// Silent returns the finding for a host that is out of contact with the brokers. Such a host may not learn of a new
// grant.
func Silent(why string) Finding {
	return RefusesEverything(SilentID, why,
		"pim-hostd doctor; if the agent or its uplink hangs: systemctl restart pim-hostd; if no grant gives you root, "+
			"log in with break-glass or at the console; if the machine was rebuilt: pim-ssh host add NAME")
}

// FromReport derives a State from a host's readiness report, for when no broker has a live one.
func FromReport(r broker.Readiness) State {
	return State{Mode: r.Mode, Version: r.Version, More: r.Items}
}

// Every is how often a host sends its state.
const Every = 2 * time.Second

// Limits of a State.
const (
	MaxFindings     = 16
	MaxFindingRoles = 16
	MaxFindingText  = 300 // maximum bytes in each text field of a finding, and in the version
)

// RefusesRole reports whether the finding blocks any of a role's access.
func (f Finding) RefusesRole(role statement.RoleName) bool {
	return len(f.Refuses) > 0 && (f.AllRoles || slices.Contains(f.Roles, role))
}

// IsAboutDisk reports whether the finding is about a full, read-only or hung disk that does not block grants. Users are
// shown such a finding in lists of hosts and requests, even though access still works.
func (f Finding) IsAboutDisk() bool { return strings.HasPrefix(f.ID, "disk_") && len(f.Refuses) == 0 }

// Refusal returns the first finding that blocks access, if there is one.
func (s State) Refusal() (Finding, bool) {
	for _, f := range s.Findings {
		if len(f.Refuses) > 0 {
			return f, true
		}
	}
	return Finding{}, false
}

// Granting reports whether the host is in enforce mode and has no problem that blocks access for any role.
func (s State) Granting() bool {
	_, refuses := s.Refusal()
	return s.Mode == statement.Enforcing && !refuses
}

// Check refuses a state that is too large or has text that is not safe to show.
func (s State) Check() error {
	switch {
	case s.Mode != statement.Observing && s.Mode != statement.Enforcing:
		return fmt.Errorf("mode %.20q: expected observing or enforcing", s.Mode)
	case len(s.Findings) > MaxFindings || s.More < 0:
		return fmt.Errorf("%d findings and %d more: at most %d findings are allowed, and the count of the rest must "+
			"not be negative", len(s.Findings), s.More,
			MaxFindings)
	}
	errs := []error{statement.CheckText(s.Version, MaxFindingText), checkReportCount(s.Tally)}
	for _, f := range s.Findings {
		errs = append(errs, f.check())
	}
	return errors.Join(errs...)
}

func (f Finding) check() error {
	if max(len(f.Roles), len(f.Refuses), len(f.Unrecorded)) > MaxFindingRoles {
		return fmt.Errorf("finding %.40q names more than %d roles or parts", f.ID, MaxFindingRoles)
	}
	texts := append([]string{f.ID, f.Where, f.What, f.Next}, f.Refuses...)
	texts = append(texts, text.Strings(slices.Concat(f.Roles, f.Unrecorded))...)
	for _, text := range texts {
		if err := statement.CheckText(text, MaxFindingText); err != nil {
			return fmt.Errorf("finding %.40q: %w", f.ID, err)
		}
	}
	return nil
}
