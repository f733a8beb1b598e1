package policyfile

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policy"
)

// workdays returns the hours 08:00 to 18:00 from Monday to Friday, and 10:00 to 12:00 on Saturday.
func workdays() []policy.Span {
	var spans []policy.Span
	for day := range 5 {
		spans = append(spans, policy.Span{From: day*24*60 + 8*60, Until: day*24*60 + 18*60})
	}
	return append(spans, policy.Span{From: 5*24*60 + 10*60, Until: 5*24*60 + 12*60})
}

func TestRolesWorkingHoursFollowTheirTimeZone(t *testing.T) {
	hours := policy.Hours{Zone: "Europe/Berlin", Weekly: workdays()}
	for at, want := range map[string]bool{
		"2026-11-23T06:59:00Z": false, // Mon 07:59 there
		"2026-11-23T07:00:00Z": true,
		"2026-11-27T16:59:59Z": true, // Fri 17:59
		"2026-11-27T17:00:00Z": false,
		"2026-07-06T06:00:00Z": true, // Mon 08:00 in summer
		"2026-11-28T09:30:00Z": true, // Sat 10:30
		"2026-11-29T09:30:00Z": false,
	} {
		moment, err := time.Parse(time.RFC3339, at)
		if err != nil {
			t.Fatal(err)
		}
		if rule := (Query{Now: moment}).hours(policy.Role{Hours: &hours}); (rule.Stops == "") != want {
			t.Errorf("%s: %+v", at, rule)
		}
	}
	hours.Zone = "Europe/Nowhere"
	if rule := (Query{}).hours(policy.Role{Hours: &hours}); !strings.Contains(list(rule.Lines), "does not know the time zone") {
		t.Errorf("a zone that is not there: %+v", rule)
	}
}
