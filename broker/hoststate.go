package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/statement"
)

// HostState is what a host says about itself at one moment. The newest state replaces all earlier ones. It is in no
// record and decides no access: it only tells people whether a grant would work there.
type HostState struct {
	Mode          statement.Mode `json:"mode"`
	Version       string         `json:"version"`           // of pim-hostd
	PolicyVersion int            `json:"policy_version"`    // the newest version of policy documents that it can read
	Checking      bool           `json:"checking,omitzero"` // its doctor has not looked in this mode yet: conditions may follow
	// what is wrong; those that refuse something come first
	Conditions []HostCondition `json:"conditions,omitempty"`
	More       int             `json:"more,omitzero"` // how many conditions were left out
}

// HostCondition is one thing that is wrong on a host, with its cure. If Refuses is empty, grants work in spite of it.
type HostCondition struct {
	ID    string `json:"id"` // as `pim-hostd doctor` prints it
	Where string `json:"where"`
	What  string `json:"what"`
	Next  string `json:"next"`

	Refuses  []string             `json:"refuses,omitempty"`  // of "groups", "logins" and "sudo": what does not start
	Roles    []statement.RoleName `json:"roles,omitempty"`    // under which roles, unless AllRoles
	AllRoles bool                 `json:"all_roles,omitzero"` // under every role, or more than MaxConditionRoles

	WayPast bool `json:"way_past,omitzero"` // it says how to get privileges without a grant: not for everybody
}

// RefusesEverything returns a condition under which no new grant works on a host.
func RefusesEverything(id, what, next string) HostCondition {
	return HostCondition{ID: id, Where: "agent", What: what, Next: next, Refuses: []string{"groups", "logins", "sudo"},
		AllRoles: true}
}

// SilentID is the id of SilentHost.
const SilentID = "silent"

// SilentHost returns the condition of a host that brokers do not hear from. It may not learn of a new grant.
func SilentHost(why string) HostCondition {
	return RefusesEverything(SilentID, why,
		"pim-hostd doctor; if no grant gives you root, enter by break-glass or at the console")
}

// State returns what a report says of a host that sends no state. The policy in force has the given version.
func (r Readiness) State(policyVersion int) HostState {
	state := HostState{Mode: r.Mode, Version: r.Version, PolicyVersion: PolicyVersionOfRelease(r.Version),
		More: r.Items}
	if state.PolicyVersion != 0 && state.PolicyVersion < policyVersion {
		state.Conditions = []HostCondition{RefusesEverything("policy_refused",
			fmt.Sprintf("pim-hostd %s cannot read the policy in force, which has version %d", r.Version,
				policyVersion), "upgrade the package pim-ssh-host")}
	}
	return state
}

// StateEvery is how often a host sends its state.
const StateEvery = 2 * time.Second

// Limits of a HostState.
const (
	MaxConditions     = 16
	MaxConditionRoles = 16
	MaxConditionText  = 300 // bytes of each text
)

// PolicyVersionOfRelease returns the newest policy version that pim-hostd 0.1.0 or 0.2.0 reads, and 0 for later
// versions: those send a HostState, which says it.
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

// RefusesRole reports whether the condition keeps something from starting under a role.
func (c HostCondition) RefusesRole(role statement.RoleName) bool {
	return len(c.Refuses) > 0 && (c.AllRoles || slices.Contains(c.Roles, role))
}

// Refusal returns the first condition that keeps something from starting, and whether there is one.
func (s HostState) Refusal() (HostCondition, bool) {
	for _, c := range s.Conditions {
		if len(c.Refuses) > 0 {
			return c, true
		}
	}
	return HostCondition{}, false
}

// Granting reports whether the host would start a grant now, of every role that reaches it.
func (s HostState) Granting() bool {
	_, refuses := s.Refusal()
	return s.Mode == statement.Enforcing && !refuses
}

// Check refuses a state that is too large or has text that is not safe to show.
func (s HostState) Check() error {
	switch {
	case s.Mode != statement.Observing && s.Mode != statement.Enforcing:
		return fmt.Errorf("mode %.20q: want observing or enforcing", s.Mode)
	case len(s.Conditions) > MaxConditions || s.More < 0:
		return fmt.Errorf("%d conditions and %d more: want at most %d, and a count", len(s.Conditions), s.More,
			MaxConditions)
	}
	errs := []error{statement.CheckText(s.Version, MaxConditionText)}
	for _, c := range s.Conditions {
		errs = append(errs, c.check())
	}
	return errors.Join(errs...)
}

func (c HostCondition) check() error {
	if len(c.Roles) > MaxConditionRoles || len(c.Refuses) > MaxConditionRoles {
		return fmt.Errorf("condition %.40q names more than %d roles or parts", c.ID, MaxConditionRoles)
	}
	texts := append([]string{c.ID, c.Where, c.What, c.Next}, c.Refuses...)
	for _, role := range c.Roles {
		texts = append(texts, string(role))
	}
	for _, text := range texts {
		if err := statement.CheckText(text, MaxConditionText); err != nil {
			return fmt.Errorf("condition %.40q: %w", c.ID, err)
		}
	}
	return nil
}
