package broker

import (
	"pim-ssh/broker/statement"
)

// ProposerChecks are the results of what only the broker that proposes a statement can check. The other brokers trust
// them, and the event records them. The zero value says that nothing was found to be right.
type ProposerChecks struct {
	Source string       `json:"source,omitzero"` // the address from which the statement came
	Hours  bool         `json:"hours,omitzero"`  // it was within the role's hours, by the clock of their zone
	Local  string       `json:"local,omitzero"`  // the time there, such as "Mon 14:05"
	Code   *CodeCheck   `json:"code,omitempty"`  // of a code in the statement
	Old    *CodeCheck   `json:"old,omitempty"`   // of the code that a new seed replaces an old one with
	Hook   *HookVerdict `json:"hook,omitempty"`
}

// CodeCheck is the result for one code: of which 30 s step it is, or which recovery code.
type CodeCheck struct {
	Right    bool   `json:"right"`
	Step     uint64 `json:"step,omitzero"`     // seconds since 1970, divided by 30
	Recovery int    `json:"recovery,omitzero"` // 1 to 10

	// Of the sealed seed with which the code was checked. Another seed may be in force when this is decided.
	Seed statement.Hash `json:"seed,omitzero"`
}

// HookVerdict is what a role's hook answered.
type HookVerdict struct {
	Evaluation string `json:"evaluation"`    // the hook's own id of it; ours when it did not answer
	Refused    bool   `json:"refused"`       // also when it gave no valid answer
	More       int    `json:"more,omitzero"` // approvals that it demands beside the role's own
	Why        string `json:"why,omitzero"`
}

// MaxMore is how many approvals a hook may demand beside the role's own.
const MaxMore = 10

// ExtraApprovals returns how many approvals the hook demanded with this statement.
func (j ProposerChecks) ExtraApprovals() int {
	if j.Hook == nil {
		return 0
	}
	return min(max(0, j.Hook.More), MaxMore)
}
