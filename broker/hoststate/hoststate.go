package hoststate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// State is what a host says about itself at one moment. The newest state replaces all earlier ones. It is in no
// record and decides no access: it only tells people whether a grant would work there.
type State struct {
	Mode          statement.Mode `json:"mode"`
	Version       string         `json:"version"`           // of pim-hostd
	PolicyVersion int            `json:"policy_version"`    // the newest version of policy documents that it can read
	Checking      bool           `json:"checking,omitzero"` // findings may follow: its doctor has not looked, or it is applying a revision
	// what is wrong; those that refuse something come first
	Findings []Finding `json:"conditions,omitempty"`
	More     int       `json:"more,omitzero"` // how many findings were left out

	Tally *statement.Proof `json:"tally,omitzero" since:"7"` // a signed Tally; hosts up to 0.3.0 send none

	// The brokers that answered its doctor's last check. Hosts up to 0.4.0 do not say.
	Reaches []statement.BrokerName `json:"reaches,omitzero" since:"8"`
}

// Finding is one thing that is wrong on a host, with the next step. If Refuses is empty, grants work in spite of it.
type Finding struct {
	ID    string `json:"id"` // as `pim-hostd doctor` prints it
	Where string `json:"where"`
	What  string `json:"what"`
	Next  string `json:"next"`

	Refuses  []string             `json:"refuses,omitempty"`  // of "groups", "logins" and "sudo": what does not start
	Roles    []statement.RoleName `json:"roles,omitempty"`    // under which roles, unless AllRoles
	AllRoles bool                 `json:"all_roles,omitzero"` // under every role, or more than MaxFindingRoles

	// Roles with `record: true` whose sessions start, and may lack their recording; at most MaxFindingRoles.
	Unrecorded []statement.RoleName `json:"unrecorded,omitempty"`

	WayPast bool `json:"way_past,omitzero"` // it says how to get privileges without a grant: not for everybody

	// The host cannot get this provider's keys. Only grants by its sign-in may wait, so Refuses is empty.
	Issuer statement.IssuerName `json:"issuer,omitzero"`
}

// RefusesEverything returns a finding under which no new grant works on a host.
func RefusesEverything(id, what, next string) Finding {
	return Finding{ID: id, Where: "agent", What: what, Next: next, Refuses: []string{"groups", "logins", "sudo"},
		AllRoles: true}
}

// SilentID is the id of Silent.
const SilentID = "silent"

// Silent returns the finding of a host that brokers do not hear from. It may not learn of a new grant.
func Silent(why string) Finding {
	return RefusesEverything(SilentID, why,
		"pim-hostd doctor; if the agent or its uplink hangs: systemctl restart pim-hostd; if no grant gives you root, "+
			"log in with break-glass or at the console")
}

// FromReport returns what a report says of a host that sends no state. The policy in force has the given version.
func FromReport(r broker.Readiness, policyVersion int) State {
	state := State{Mode: r.Mode, Version: r.Version, PolicyVersion: PolicyVersionOfRelease(r.Version),
		More: r.Items}
	if state.PolicyVersion != 0 && state.PolicyVersion < policyVersion {
		state.Findings = []Finding{RefusesEverything("policy_refused",
			fmt.Sprintf("pim-hostd %s cannot read the current policy, which has format version %d", r.Version,
				policyVersion), "upgrade the package pim-ssh-host")}
	}
	return state
}

// Every is how often a host sends its state.
const Every = 2 * time.Second

// Limits of a State.
const (
	MaxFindings     = 16
	MaxFindingRoles = 16
	MaxFindingText  = 300 // bytes of each text
)

// PolicyVersionOfRelease returns the newest policy version that pim-hostd 0.1.0 or 0.2.0 reads, and 0 for later
// versions: those send a State, which says it.
func PolicyVersionOfRelease(version string) int {
	switch {
	case strings.HasPrefix(version, "0.1."):
		return 3
	case strings.HasPrefix(version, "0.2."):
		return 4
	default:
		return 0
	}
}

func isBefore040(version string) bool {
	return PolicyVersionOfRelease(version) != 0 || strings.HasPrefix(version, "0.3.")
}

// RefusesRole reports whether the finding keeps something from starting under a role.
func (f Finding) RefusesRole(role statement.RoleName) bool {
	return len(f.Refuses) > 0 && (f.AllRoles || slices.Contains(f.Roles, role))
}

// IsAboutDisk reports whether the finding says that a disk is full, read-only or hung. Grants work in spite of that, but
// lists of hosts and requests still show its cause.
func (f Finding) IsAboutDisk() bool { return strings.HasPrefix(f.ID, "disk_") && len(f.Refuses) == 0 }

// Refusal returns the first finding that keeps something from starting, and whether there is one.
func (s State) Refusal() (Finding, bool) {
	for _, f := range s.Findings {
		if len(f.Refuses) > 0 {
			return f, true
		}
	}
	return Finding{}, false
}

// Granting reports whether the host would start a grant now, of every role that reaches it.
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
	errs := []error{statement.CheckText(s.Version, MaxFindingText), checkTally(s.Tally)}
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
	for _, role := range slices.Concat(f.Roles, f.Unrecorded) {
		texts = append(texts, string(role))
	}
	for _, text := range texts {
		if err := statement.CheckText(text, MaxFindingText); err != nil {
			return fmt.Errorf("finding %.40q: %w", f.ID, err)
		}
	}
	return nil
}
