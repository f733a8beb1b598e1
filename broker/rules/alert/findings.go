package alert

import (
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// observeFindings raises an alert for the findings that an enforcing host did not have in its previous report. Hosts
// repeat their findings every day.
func (d *Detector) observeFindings(h *host, about Alert, report statement.Report) {
	before := h.Findings
	h.Findings = nil
	if report.Mode != statement.Enforcing && !h.Enforcing {
		return
	}

	var appeared, identities []string
	for _, item := range report.Items {
		if d.isQuiet() && d.hasOwnRule(item) {
			continue
		}
		identity := identityOf(item)
		h.Findings = append(h.Findings, shortHash(identity))
		if !d.isQuiet() || !slices.Contains(before, shortHash(identity)) {
			appeared = append(appeared, item)
			identities = append(identities, identity)
		}
	}

	slices.Sort(identities)
	if len(appeared) > 0 {
		d.occurredOnHost(policy.HostFinding, identical(identities), about, "%s has findings: %s", about.Host,
			summary.Some(appeared, "; "))
	}
}

// hasOwnRule reports whether a host's finding is covered by a more specific alert rule, and so needs no host_finding
// alert. Package pam/finding defines the findings' IDs.
func (d *Detector) hasOwnRule(item string) bool {
	switch id, _, _ := strings.Cut(item, ": "); id {
	case "policy_expires_soon", "clock_skew", "breakglass_drill_failed":
		return true
	case "breakglass_drill": // Hosts up to 0.5.0 each report when their drill is due. DrillStatus now tracks that for the whole fleet.
		return d.Rules >= feature.LessAlertNoise
	case "policy_expired":
		// The host says that its policy has expired. If the brokers' policy has expired too, or is about to, the
		// policy_expiry rule raises the alert. Otherwise the host has missed a renewal, which needs an alert of its
		// own.
		return d.Now.Add(coincidence) >= d.doc.Expires
	}
	return false
}

var numberOrTime = regexp.MustCompile(`\b\d[\dTZ:-]*`)

// identityOf removes the parts of a finding that differ between days and hosts. A finding has the form "ID: WHERE:
// WHAT; try: NEXT". The removed parts are NEXT, and the numbers and times in WHAT.
func identityOf(item string) string {
	item, _, _ = strings.Cut(item, "; try: ")
	parts := strings.SplitN(item, ": ", 3)
	if len(parts) == 3 {
		parts[2] = numberOrTime.ReplaceAllString(parts[2], "")
	}
	return strings.Join(parts, ": ")
}
