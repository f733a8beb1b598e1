package doctor

import (
	"context"
	"errors"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/storage"
)

// Verdict is the output of `pim-hostd check -o json`. No list is null.
type Verdict struct {
	CanEnforce bool             `json:"can_enforce"`
	Mode       string           `json:"mode"`
	Version    string           `json:"version"`
	Policy     uint64           `json:"policy"` // the policy revision that was tested; 0 if a sample policy was used
	CheckedAt  statement.Time   `json:"checked_at"`
	Findings   []Finding        `json:"findings"` // why this machine cannot enforce
	Warnings   []Finding        `json:"warnings"` // what would still not work once this machine enforces
	Changes    []enforce.Change `json:"changes"`
}

// Assess decides whether this machine can enforce. It combines checks of host.yaml and of the installed programs with
// trial, the result of TryEnforce. For a host that already enforces, trial is empty. Assess needs neither an enrolment
// nor a running agent.
func Assess(ctx context.Context, p HostState, trial Outcome) Verdict {
	r := p.report()
	v := Verdict{Mode: r.Mode, Version: r.Version, Policy: r.Policy, CheckedAt: r.CheckedAt, Changes: trial.Changes}

	for _, f := range slices.Concat(p.checkSettings(), finished(checkVersions(ctx, p)), CheckModule(ctx, p), trial.Refusals) {
		if !slices.ContainsFunc(v.Findings, func(known Finding) bool { return known.What == f.What }) {
			v.Findings = append(v.Findings, f)
		}
	}
	// Not being enrolled yet is fine. But an enrolment that cannot be read would make pim-hostd enforce fail.
	if p.Unread != nil && !errors.Is(p.Unread, storage.ErrNotEnrolled) {
		v.Findings = append(v.Findings, p.notEnrolled())
	}
	v.CanEnforce = len(v.Findings) == 0

	warnings := slices.Concat(
		finished(checkGroupLookup(ctx, p)),
		finished(checkSpecialFiles(ctx, p)),
		CheckConsole(ctx, p.trialHost().Plan, p.Now()),
		trial.Logins,
		finished(checkRecording(ctx, p)),
	)
	v.Warnings = append(v.Warnings, warnings...)
	return v
}
