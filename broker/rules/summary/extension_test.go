package summary

import "testing"

func TestSummaryOfExtensionPointsToOriginalGrantForItsSessions(t *testing.T) {
	const extends = "extends g-a (sessions that continued from that grant are counted there)"
	for want, a := range map[string]Access{
		"nothing reported":    {},
		extends:               {Extends: "g-a"},
		"1 login, " + extends: {Extends: "g-a", Logins: 1},
	} {
		if got := a.Done(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
