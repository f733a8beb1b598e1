package verdict

import "testing"

func TestReasonForVerdictNamesTheHostTheTimeAndTheNextStep(t *testing.T) {
	const first, second = "1970-01-01T00:00:01Z", "1970-01-01T00:00:02Z"
	for want, r := range map[string]Reason{
		"lost (on db1, between " + first + " and " + second + "); check pim-ssh host show db1, then try again": {
			State: Incomplete, Code: "host-silent", Host: "db1", From: 1, Until: 2, Text: "lost"},
		"db1 stopped at " + first + "; wait":                  {State: Incomplete, Host: "db1", From: 1, Text: "db1 stopped at " + first, Next: "wait"},
		"new (since " + first + "); run pim-ssh audit verify": {State: Incomplete, Code: "new", From: 1, Text: "new"},
		"late; check pim-ssh host list, then try again":       {State: Incomplete, Code: "host-silent", Text: "late"},
		"forged": {State: Failed, Code: "forged", Text: "forged"},
	} {
		if got := Of(Of(r).Reasons...).Reasons[0].String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
