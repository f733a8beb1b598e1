package policyfile

import (
	"cmp"
	"slices"

	"github.com/goccy/go-yaml/ast"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (r *reader) alerts(n ast.Node) map[policy.AlertRule]policy.AlertSetting {
	settings := map[policy.AlertRule]policy.AlertSetting{}
	r.eachEntry(n, "alerts", func(e entry) {
		rule, set := policy.AlertRule(e.key), policy.AlertSetting{}
		r.object(e.value, "an alert, such as {severity: off},", nil,
			field{"severity", false, func(n ast.Node) {
				parseInto(r, n, "severity", &set.Severity, policy.ParseSeverity)
			}},
			field{"threshold", false, func(n ast.Node) {
				if rule.HasDuration() {
					set.Threshold = int(r.duration(n, "threshold"))
				} else if slices.Contains(policy.AlertRules(), rule) {
					set.Threshold = cmp.Or(r.number(n, "threshold"), -1) // Check would take 0 for the default
				}
			}},
		)
		settings[rule] = set
	})
	return settings
}

func (r *reader) onAlert(n ast.Node) map[policy.AlertRule]policy.AlertAction {
	actions := map[policy.AlertRule]policy.AlertAction{}
	r.eachEntry(n, "on_alert", func(e entry) {
		written, _ := r.text(e.value, e.key)
		actions[policy.AlertRule(e.key)] = policy.AlertAction(written)
	})
	return actions
}

func (r *reader) eligibilityReview(n ast.Node) *policy.EligibilityReview {
	review := &policy.EligibilityReview{}
	r.object(n, "review", nil,
		field{"every", true, func(n ast.Node) { review.Every = r.duration(n, "every") }},
		field{"within", false, func(n ast.Node) { review.Within = r.duration(n, "within") }},
		field{"by", true, func(n ast.Node) {
			review.By = textList(r, n, "by", func(name string) (policy.Name, error) { return policy.Name(name), nil })
		}},
		field{"silence", true, func(n ast.Node) {
			written, is := r.text(n, "silence")
			if review.SilenceRemoves = written == "remove"; is && written != review.Silence() {
				r.report(placeOf(n), "silence must be keep or remove, not %q", shorten(written))
			}
		}},
	)
	review.Within = cmp.Or(review.Within, min(14*statement.Day, review.Every/2))
	return review
}
