package alert

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func keepEvents(days statement.Seconds) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Archive = &policy.Archive{At: "/srv/archive", Keep: days * statement.Day}
	}
}

func TestEveryWayToShortenRetentionRaisesTheSameCriticalAlert(t *testing.T) {
	set := func(setting policy.AlertSetting) func(*policy.Document) {
		return func(doc *policy.Document) {
			doc.Alerts = map[policy.AlertRule]policy.AlertSetting{policy.RecordingsShortened: setting}
		}
	}
	inAWeek := monday.Add(policy.ShorterKeepDelay).String()
	for name, c := range map[string]struct {
		first, next func(*policy.Document)
		rules       int
		want        string
	}{
		"a first archive":  {nil, keepEvents(90), 7, "for 90d instead of forever: an operator can make brokers drop older events from " + inAWeek},
		"a shorter keep":   {keepEvents(90), keepEvents(1), 7, "for 1d instead of 90d"},
		"under rules 6":    {keepEvents(90), keepEvents(1), 6, "drop older events immediately"},
		"recordings":       {keepRecordings(90), keepRecordings(1), 7, "delete older recordings from " + inAWeek},
		"the alert is off": {keepRecordings(90), set(policy.AlertSetting{Severity: policy.Off}), 7, "weakens the alert"},
		"its threshold":    {keepRecordings(90), set(policy.AlertSetting{Threshold: 9}), 7, "weakens the alert"},
		"a longer keep":    {keepEvents(90), keepEvents(91), 7, ""},
		"no archive":       {keepEvents(90), func(doc *policy.Document) { doc.Archive = nil }, 7, ""},
	} {
		r := newTestLog(t, c.first)
		r.Events[0].(*event.PolicyAdopted).Rules = c.rules
		r.revise(c.next)
		switch got := r.alerts(policy.RecordingsShortened); {
		case c.want == "" && len(got) == 0:
		case c.want == "" || len(got) != 1 || got[0].Severity != policy.Critical || !got[0].Involves("dave") ||
			!strings.Contains(got[0].Text, c.want):
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAShorterRetentionLeavesOneOpenAlert(t *testing.T) {
	otherReader := func(doc *policy.Document) {
		doc.Recordings.Recipients = []policy.Recipient{policy.Recipient("age1" + strings.Repeat("p", 58))}
	}
	otherPlace := func(doc *policy.Document) { doc.Archive.At = "/srv/other" }
	configured := func(rule policy.AlertRule, severity policy.Severity, threshold int) func(*policy.Document) {
		return func(doc *policy.Document) {
			keepRecordings(90)(doc)
			setting(rule, severity, threshold)(doc)
		}
	}
	for name, c := range map[string]struct {
		first                     func(*policy.Document)
		step                      func(*testLog)
		rules, changes, shortened int
	}{
		"recordings":            {keepRecordings(90), revises(keepRecordings(1)), 9, 0, 1},
		"the audit log":         {keepEvents(90), revises(keepEvents(1)), 9, 0, 1},
		"after a delay":         {keepRecordings(90), func(r *testLog) { r.Add(r.propose(keepRecordings(1))) }, 9, 0, 1},
		"under rules 8":         {keepRecordings(90), revises(keepRecordings(1)), 8, 1, 1},
		"with a steward's key":  {keepRecordings(90), revises(keepRecordings(1), addsKey("dave")), 9, 1, 1},
		"with another reader":   {keepRecordings(90), revises(keepRecordings(1), otherReader), 9, 1, 1},
		"with another archive":  {keepEvents(90), revises(keepEvents(1), otherPlace), 9, 1, 1},
		"a longer retention":    {keepRecordings(90), revises(keepRecordings(91)), 9, 1, 0},
		"its own alert is off":  {configured(policy.RecordingsShortened, policy.Off, 0), revises(keepRecordings(1)), 9, 1, 0},
		"below the threshold":   {configured(policy.RecordingsShortened, "", 2), revises(keepRecordings(1)), 9, 1, 0},
		"a configured severity": {configured(policy.PolicyChange, policy.Warning, 0), revises(keepRecordings(1)), 9, 1, 1},
	} {
		r := newTestLog(t, c.first).underRules(c.rules)
		r.revise(nil) // this raises the policy's format version, which is not routine
		r.acknowledge("frank", r.open(policy.PolicyChange)[0])
		c.step(r)
		if open := r.openByRule(); open[policy.PolicyChange] != c.changes || open[policy.RecordingsShortened] != c.shortened {
			t.Errorf("%s: these are open: %v", name, open)
		}
	}
}
