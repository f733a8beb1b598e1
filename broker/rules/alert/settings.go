package alert

import (
	"cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const secondsPerDay = int(statement.Day)

// defaults holds each rule's default severity and threshold. Keep it in step with package policy, which has its own
// list of the rules that are off by default, in order to validate policies.
var defaults = map[policy.AlertRule]policy.AlertSetting{
	policy.NewNetwork:         {Severity: policy.Warning, Threshold: 5},
	policy.UnusualHour:        {Severity: policy.Warning, Threshold: 10},
	policy.FirstUse:           {Severity: policy.Off, Threshold: 1},
	policy.ManyActivations:    {Severity: policy.Warning, Threshold: 3},
	policy.SamePair:           {Severity: policy.Info, Threshold: 20},
	policy.FastApproval:       {Severity: policy.Info, Threshold: 5},
	policy.Denials:            {Severity: policy.Warning, Threshold: 3},
	policy.FactorFailures:     {Severity: policy.Warning, Threshold: 3},
	policy.UnusedRole:         {Severity: policy.Info, Threshold: 90 * secondsPerDay},
	policy.EmergencyGrant:     {Severity: policy.Critical, Threshold: 1},
	policy.UnapprovedGrant:    {Severity: policy.Off, Threshold: 1},
	policy.BreakglassEntry:    {Severity: policy.Critical, Threshold: 1},
	policy.Residue:            {Severity: policy.Warning, Threshold: 1},
	policy.StandingPrivilege:  {Severity: policy.Warning, Threshold: 1},
	policy.HostSilent:         {Severity: policy.Warning, Threshold: 26 * 3600},
	policy.HostObserving:      {Severity: policy.Critical, Threshold: 1},
	policy.HostRemoved:        {Severity: policy.Warning, Threshold: 1},
	policy.HostFinding:        {Severity: policy.Warning, Threshold: 1},
	policy.ReportsMissing:     {Severity: policy.Warning, Threshold: 1},
	policy.ClockSkew:          {Severity: policy.Warning, Threshold: 30},
	policy.PolicyChange:       {Severity: policy.Warning, Threshold: 1},
	policy.PolicyExpiry:       {Severity: policy.Warning, Threshold: 14 * secondsPerDay},
	policy.PolicyContested:    {Severity: policy.Critical, Threshold: 1},
	policy.ClusterChange:      {Severity: policy.Warning, Threshold: 1},
	policy.FactorChange:       {Severity: policy.Warning, Threshold: 1},
	policy.KeyBlock:           {Severity: policy.Warning, Threshold: 1},
	policy.RecordContradicted: {Severity: policy.Critical, Threshold: 1},
	policy.DrillFailed:        {Severity: policy.Warning, Threshold: 1},
	policy.ReviewOverdue:      {Severity: policy.Warning, Threshold: secondsPerDay},
	policy.EligibilityDue:     {Severity: policy.Warning, Threshold: 7 * secondsPerDay},
	// 50 hours, so that one failed daily backup raises no alert.
	policy.BackupOverdue: {Severity: policy.Warning, Threshold: 50 * 3600},
	policy.DiskFilling:   {Severity: policy.Warning, Threshold: 30 * secondsPerDay},

	policy.BlockerRefused:      {Severity: policy.Critical, Threshold: 1},
	policy.DailyBudgetSpent:    {Severity: policy.Warning, Threshold: 1},
	policy.RecordingGap:        {Severity: policy.Warning, Threshold: 1},
	policy.RecordingsShortened: {Severity: policy.Critical, Threshold: 1},
}

// Setting returns what a policy says about a rule, with the defaults filled in.
func Setting(doc *policy.Document, rule policy.AlertRule) policy.AlertSetting {
	set := doc.Alerts[rule]
	usual := defaults[rule]
	if rule == policy.UnapprovedGrant && mentionsUnapprovedGrant(doc) {
		usual.Severity = policy.Warning
	}
	return policy.AlertSetting{Severity: cmp.Or(set.Severity, usual.Severity), Threshold: cmp.Or(set.Threshold, usual.Threshold)}
}

// mentionsUnapprovedGrant reports whether a policy mentions the unapproved_grant rule, in its alert settings or in a role's
// on_alert. The rule is then on by default, without an explicit severity. Older policies rely on that, because the rule
// was always on by default up to release 0.3.0.
func mentionsUnapprovedGrant(doc *policy.Document) bool {
	for _, role := range doc.Roles {
		if role.OnAlert[policy.UnapprovedGrant] != "" {
			return true
		}
	}
	return doc.Alerts[policy.UnapprovedGrant] != policy.AlertSetting{}
}
