package alert

import (
	"cmp"

	"pim-ssh/broker/policy"
)

// Title says in a few words what a rule's alerts are about.
func Title(rule policy.AlertRule) string { return cmp.Or(titles[rule], string(rule)) }

var titles = map[policy.AlertRule]string{
	policy.NewNetwork:          "Request from a new network",
	policy.UnusualHour:         "Request at an unusual hour",
	policy.FirstUse:            "First use of a role",
	policy.ManyActivations:     "Unusually many grants in a day",
	policy.SamePair:            "Always the same approver",
	policy.FastApproval:        "Very quick approval",
	policy.Denials:             "Several denials in a row",
	policy.FactorFailures:      "Wrong TOTP codes",
	policy.UnusedRole:          "Unused role",
	policy.EmergencyGrant:      "Emergency access",
	policy.UnapprovedGrant:     "Grant without approval",
	policy.BreakglassEntry:     "Break-glass or console login",
	policy.Residue:             "Changes left behind",
	policy.StandingPrivilege:   "Standing access",
	policy.HostSilent:          "Host has stopped reporting",
	policy.HostObserving:       "Host has stopped enforcing",
	policy.HostRemoved:         "Host removed",
	policy.HostFinding:         "Problem on a host",
	policy.ReportsMissing:      "Reports missing from the audit log",
	policy.ClockSkew:           "Host's clock is wrong",
	policy.PolicyChange:        "Policy changed",
	policy.PolicyExpiry:        "Policy expiry",
	policy.PolicyContested:     "Contested policy revision",
	policy.ClusterChange:       "Brokers changed",
	policy.FactorChange:        "MFA changed",
	policy.KeyBlock:            "Block added or lifted",
	policy.RecordContradicted:  "Audit log contradicted",
	policy.DrillFailed:         "Break-glass drill failed",
	policy.ReviewOverdue:       "Review overdue",
	policy.EligibilityDue:      "Eligibility review due",
	policy.DiskFilling:         "Broker's disk is filling",
	policy.BackupOverdue:       "Backup overdue",
	policy.BlockerRefused:      "Automatic block refused",
	policy.DailyBudgetSpent:    "Daily budget used up",
	policy.RecordingGap:        "Gap in a recording",
	policy.RecordingsShortened: "Recordings kept for less time",
}
