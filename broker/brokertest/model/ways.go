package model

import "slices"

// Way is a feature of the policy that a grant relies on. Tests count them, to show that each one is reached.
type Way string

// The ways to get access.
const (
	WayListedApproval     Way = "listed-approval"
	WayQuorumParts        Way = "quorum-parts"
	WayFallback           Way = "fallback"
	WayNoApproval         Way = "no-approval"
	WayActive             Way = "active"
	WayEmergency          Way = "emergency"
	WaySSORequester       Way = "sso-requester"
	WaySSOApprover        Way = "sso-approver"
	WayCIJob              Way = "ci-job"
	WayPasskey            Way = "passkey"
	WayMFA                Way = "mfa"
	WayLimitedEligibility Way = "limited-eligibility"
	WayByLabel            Way = "by-label"
	WaySharedAccount      Way = "shared-account"
	WayOwnAccount         Way = "own-account"
	WaySudo               Way = "sudo"
	WayFurtherCertificate Way = "further-certificate"
	WayExtension          Way = "extension"
	WayAdminRole          Way = "admin-role"
	WayCommand            Way = "command"
	WayCommandsOnly       Way = "commands-only"
)

// AllWays lists every Way.
var AllWays = []Way{
	WayListedApproval, WayQuorumParts, WayFallback, WayNoApproval, WayActive, WayEmergency, WaySSORequester,
	WaySSOApprover, WayCIJob, WayPasskey, WayMFA, WayLimitedEligibility, WayByLabel, WaySharedAccount, WayOwnAccount,
	WaySudo, WayFurtherCertificate, WayExtension, WayAdminRole, WayCommand, WayCommandsOnly,
}

// ways lists the policy features that the grant relies on, such as passkeys or fallback approvers. The result does not
// affect access. Tests use it to check that they have exercised every feature.
func (g Grant) ways(seated []approval) []Way {
	r := g.request
	role := g.Rights
	some := func(is func(approval) bool) bool { return slices.ContainsFunc(seated, is) }
	regular := func(a approval) bool {
		return slices.ContainsFunc(role.parts(), func(part Part) bool { return r.policy.isAmong(a.by, part.From...) })
	}
	hostChecks := func(factor string) bool { return factor == "security-key" || factor == "sign-in" }

	uses := map[Way]bool{
		WayListedApproval:     some(func(a approval) bool { return a.by.listed && !a.byPasskey() }),
		WayQuorumParts:        len(seated) > 0 && len(role.And) > 0,
		WayFallback:           !all(seated, regular),
		WayNoApproval:         role.Approvals.None && !r.active,
		WayActive:             r.active,
		WayEmergency:          role.Emergency && !r.active,
		WaySSORequester:       r.by.issuer != "" && !r.by.machine,
		WaySSOApprover:        some(func(a approval) bool { return a.by.issuer != "" }),
		WayCIJob:              r.by.machine,
		WayPasskey:            some(approval.byPasskey),
		WayMFA:                hostChecks(r.factor()) || (len(seated) > 0 && hostChecks(role.Factors.Approve)),
		WayLimitedEligibility: !r.active && !r.policy.isAmong(r.by, role.Eligible...),
		WayByLabel:            len(g.Labels) > 0,
		WaySharedAccount:      len(role.Accounts) > 0,
		WayOwnAccount:         role.OwnAccount != "",
		WaySudo:               len(role.Sudo) > 0,
		WayExtension:          g.Extends != "",
		WayAdminRole:          g.Admin != "",
		WayCommand:            g.Command != "",
		WayCommandsOnly:       role.CommandsOnly,
	}
	return filter(AllWays, func(way Way) bool { return uses[way] })
}
