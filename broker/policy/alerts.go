package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// AlertRule is the name of a rule that raises alerts for one kind of unusual activity. Package alert implements the
// rules, and the manual page pim-ssh-alerts(7) describes them.
type AlertRule string

// These are all the alert rules. A policy cannot define its own.
const (
	NewNetwork         AlertRule = "new_network"
	UnusualHour        AlertRule = "unusual_hour"
	FirstUse           AlertRule = "first_use"
	ManyActivations    AlertRule = "many_activations"
	SamePair           AlertRule = "same_pair"
	FastApproval       AlertRule = "fast_approval"
	Denials            AlertRule = "denials"
	FactorFailures     AlertRule = "factor_failures"
	UnusedRole         AlertRule = "unused_role"
	EmergencyGrant     AlertRule = "emergency"
	UnapprovedGrant    AlertRule = "unapproved_grant"
	BreakglassEntry    AlertRule = "breakglass"
	Residue            AlertRule = "residue"
	StandingPrivilege  AlertRule = "standing_privilege"
	HostSilent         AlertRule = "host_silent"
	HostObserving      AlertRule = "host_observing"
	HostRemoved        AlertRule = "host_removed"
	HostFinding        AlertRule = "host_finding"
	ReportsMissing     AlertRule = "reports_missing"
	ClockSkew          AlertRule = "clock_skew"
	PolicyChange       AlertRule = "policy_change"
	PolicyExpiry       AlertRule = "policy_expiry"
	PolicyContested    AlertRule = "policy_contested"
	ClusterChange      AlertRule = "cluster_change"
	FactorChange       AlertRule = "factor_change"
	KeyBlock           AlertRule = "key_block"
	RecordContradicted AlertRule = "record_contradicted"
	DrillFailed        AlertRule = "drill_failed"
	ReviewOverdue      AlertRule = "review_overdue"
	EligibilityDue     AlertRule = "eligibility_due"
	DiskFilling        AlertRule = "disk_filling"

	RecordingGap        AlertRule = "recording_gap"
	RecordingsShortened AlertRule = "recordings_shortened"
	DailyBudgetSpent    AlertRule = "daily_budget"
	BlockerRefused      AlertRule = "blocker_refused"
	BackupOverdue       AlertRule = "backup_overdue"
)

// Severity says how urgent an alert is.
type Severity string

// These are all the severities, from least to most urgent.
const (
	Off      Severity = "off"
	Info     Severity = "info"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

var severities = []Severity{Off, Info, Warning, Critical}

// AtLeast reports whether s is at least as urgent as other.
func (s Severity) AtLeast(other Severity) bool {
	return slices.Index(severities, s) >= slices.Index(severities, other)
}

// ParseSeverity reads a severity.
func ParseSeverity(text string) (Severity, error) {
	if !slices.Contains(severities, Severity(text)) {
		return "", fmt.Errorf("invalid severity %.40q: must be off, info, warning or critical", text)
	}
	return Severity(text), nil
}

// AlertSetting overrides the default severity or threshold of one alert rule. A field that is zero keeps its default.
type AlertSetting struct {
	Severity  Severity `json:"severity,omitzero"`
	Threshold int      `json:"threshold,omitzero"` // a count, or seconds
}

const secondsPerDay = int(statement.Day)

// alertRules holds each rule's defaults, and the properties that are needed to validate a policy.
var alertRules = map[AlertRule]struct {
	severity  Severity
	threshold int  // 0 means 1
	seconds   bool // the threshold is a duration
	ofGrant   bool // the rule is about one grant, so a role's on_alert may name it
	version   int  // the policy format version that added the rule; 0 means version 4
	// If true, the rule can be configured only in a policy that has a recordings section. The version field can then
	// stay 0, because that section already requires a new enough policy format.
	ofRecordings bool
}{
	NewNetwork:         {severity: Warning, threshold: 5, ofGrant: true},
	UnusualHour:        {severity: Warning, threshold: 10, ofGrant: true},
	FirstUse:           {severity: Off, ofGrant: true},
	ManyActivations:    {severity: Warning, threshold: 3, ofGrant: true},
	SamePair:           {severity: Info, threshold: 20, ofGrant: true},
	FastApproval:       {severity: Info, threshold: 5, ofGrant: true, seconds: true},
	Denials:            {severity: Warning, threshold: 3},
	FactorFailures:     {severity: Warning, threshold: 3},
	UnusedRole:         {severity: Info, threshold: 90 * secondsPerDay, seconds: true},
	EmergencyGrant:     {severity: Critical},
	UnapprovedGrant:    {severity: Off, ofGrant: true},
	BreakglassEntry:    {severity: Critical},
	Residue:            {severity: Warning, ofGrant: true},
	StandingPrivilege:  {severity: Warning},
	HostSilent:         {severity: Warning, threshold: 26 * 3600, seconds: true},
	HostObserving:      {severity: Critical},
	HostRemoved:        {severity: Warning, version: 6},
	HostFinding:        {severity: Warning},
	ReportsMissing:     {severity: Warning},
	ClockSkew:          {severity: Warning, threshold: 30, seconds: true},
	PolicyChange:       {severity: Warning},
	PolicyExpiry:       {severity: Warning, threshold: 14 * secondsPerDay, seconds: true, version: 6},
	PolicyContested:    {severity: Critical},
	ClusterChange:      {severity: Warning},
	FactorChange:       {severity: Warning},
	KeyBlock:           {severity: Warning},
	RecordContradicted: {severity: Critical},
	DrillFailed:        {severity: Warning},
	ReviewOverdue:      {severity: Warning, threshold: secondsPerDay, seconds: true},
	EligibilityDue:     {severity: Warning, threshold: 7 * secondsPerDay, seconds: true},
	// 50 hours, so that one failed daily backup raises no alert.
	BackupOverdue:       {severity: Warning, threshold: 50 * 3600, seconds: true, version: backupJobVersion},
	DiskFilling:         {severity: Warning, threshold: 30 * secondsPerDay, seconds: true, version: 5},
	BlockerRefused:      {severity: Critical, version: 6},
	DailyBudgetSpent:    {severity: Warning, version: 5},
	RecordingGap:        {severity: Warning, ofRecordings: true},
	RecordingsShortened: {severity: Critical, ofRecordings: true},
}

// Alert returns the settings of an alert rule, with the defaults filled in.
func (d *Document) Alert(rule AlertRule) AlertSetting {
	set := d.Alerts[rule]
	usual := alertRules[rule]
	if rule == UnapprovedGrant && d.mentionsUnapprovedGrant() {
		usual.severity = Warning
	}
	return AlertSetting{Severity: cmp.Or(set.Severity, usual.severity), Threshold: cmp.Or(set.Threshold, usual.threshold, 1)}
}

// mentionsUnapprovedGrant reports whether a policy mentions the unapproved_grant rule, in its alert settings or in a role's
// on_alert. The rule is then on by default, without an explicit severity. Older policies rely on that, because the rule
// was always on by default up to release 0.3.0.
func (d *Document) mentionsUnapprovedGrant() bool {
	for _, role := range d.Roles {
		if role.OnAlert[UnapprovedGrant] != "" {
			return true
		}
	}
	return d.Alerts[UnapprovedGrant] != AlertSetting{}
}

// AlertRules returns all rules, sorted.
func AlertRules() []AlertRule { return lists.SortedKeys(alertRules) }

// HasDuration reports whether the rule's threshold is a duration.
func (r AlertRule) HasDuration() bool { return alertRules[r].seconds }

// ThresholdText formats the rule's threshold as it is written in policy.yaml.
func (r AlertRule) ThresholdText(threshold int) string {
	if r.HasDuration() {
		return duration(statement.Seconds(threshold))
	}
	return strconv.Itoa(threshold)
}

// AlertAction is what an alert does to the grant that it is about.
type AlertAction string

// An alert can either require a review of the grant, or end the grant.
const (
	DemandReview AlertAction = "review"
	EndGrant     AlertAction = "end"
)

func (c *checker) checkAlerts() {
	for _, rule := range lists.SortedKeys(c.doc.Alerts) {
		path := at("alerts", string(rule))
		set := c.doc.Alerts[rule]
		c.checkVersion(path, 4)
		if !c.checkAlertRule(path, rule) {
			continue
		}
		if version := alertRules[rule].version; version != 0 {
			c.checkVersion(path, version)
		}
		if alertRules[rule].ofRecordings && c.doc.Recordings == nil {
			c.report(path, "this rule is about session recordings, but the policy has no recordings section: remove the rule")
		}
		if _, err := ParseSeverity(string(set.Severity)); set.Severity != "" && err != nil {
			c.report(path, "%v", err)
		}

		most := 1000
		if rule.HasDuration() {
			most = 366 * int(statement.Day)
		}
		if set.Threshold < 0 || set.Threshold > most {
			c.report(path, "threshold must be %s to %s", rule.ThresholdText(1), rule.ThresholdText(most))
		}
	}
}

func (c *checker) checkAlertRule(path []string, rule AlertRule) bool {
	_, known := alertRules[rule]
	if !known {
		c.report(path, "unknown alert rule %.40q (see pim-ssh-alerts(7))", rule)
	}
	return known
}

func (c *checker) checkOnAlert(path []string, role Role) {
	for _, rule := range lists.SortedKeys(role.OnAlert) {
		path := below(path, string(rule))
		action := role.OnAlert[rule]
		switch {
		case !c.checkAlertRule(path, rule):
		case action != DemandReview && action != EndGrant:
			c.report(path, "must be review or end, not %.40q", action)
		case !alertRules[rule].ofGrant:
			c.report(path, "a role cannot act on this rule, because its alerts are not about a single grant: remove it")
		case action == EndGrant && (role.Emergency || rule == UnapprovedGrant || rule == FirstUse):
			c.report(path, "end would lock users out of this role: use review instead")
		case c.doc.Alert(rule).Severity == Off:
			c.report(path, "this alert rule is off: set its severity under alerts")
		}
	}
}
