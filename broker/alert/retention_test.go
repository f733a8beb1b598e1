package alert

import (
	"strings"
	"testing"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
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
		"recordings":       {keep(90), keep(1), 7, "delete older recordings from " + inAWeek},
		"the alert is off": {keep(90), set(policy.AlertSetting{Severity: policy.Off}), 7, "weakens the alert"},
		"its threshold":    {keep(90), set(policy.AlertSetting{Threshold: 9}), 7, "weakens the alert"},
		"a longer keep":    {keepEvents(90), keepEvents(91), 7, ""},
		"no archive":       {keepEvents(90), func(doc *policy.Document) { doc.Archive = nil }, 7, ""},
	} {
		r := newRecord(t, c.first)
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
