package privileges

import (
	"encoding/json/v2"
	"testing"

	"pim-ssh/broker/statement"
)

func TestSnapshotFileFormatMatchesEarlierReleases(t *testing.T) {
	for stored, want := range map[string]Access{
		`{"k":"keys","m":"m","d":"mode 0600 of 110:111"}`:                      {true, 0o600, 110, 111},
		`{"k":"cron","m":"m","d":"mode 0000"}`:                                 {IsKnown: true},
		`{"k":"capability","m":"m","d":"mode 0755 of 1:2, capabilities 0100"}`: {true, 0o755, 1, 2},
		`{"k":"keys","m":"m","d":"link to mode 0777"}`:                         {},
		`{"k":"account","m":"m","d":"uid 0, gid 0, home /, shell /bin/sh"}`:    {},
	} {
		var state State
		if err := statement.DecodeStrict([]byte(stored), &state); err != nil || state.Access != want {
			t.Errorf("%s has %#v: %v", stored, state.Access, err)
		}
		if again, err := json.Marshal(state); err != nil || string(again) != stored {
			t.Errorf("%s is stored again as %s: %v", stored, again, err)
		}
	}
}

func FuzzStoredAccess(f *testing.F) {
	f.Add("mode 4755 of 1:2, capabilities 01")
	f.Add("link to /tmp/k")
	f.Fuzz(func(t *testing.T, detail string) {
		if a := parseAccess(detail); (a.IsKnown && parseAccess(a.String()) != a) || (!a.IsKnown && a != (Access{})) {
			t.Errorf("%q is read as %#v", detail, a)
		}
	})
}
