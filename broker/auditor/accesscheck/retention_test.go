package accesscheck

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestShorterRecordingRetentionAppliesOnlyAfterItsDelay(t *testing.T) {
	type revision struct{ day, keep statement.Seconds } // the story begins with 30 days
	for name, c := range map[string]struct {
		revisions []revision
		day       statement.Seconds
		want      string
	}{
		"during the delay":                {[]revision{{2, 1}}, 8, "missing 1-5"},
		"after the delay":                 {[]revision{{2, 1}}, 9, "expired 1-5"},
		"the old retention has passed":    {[]revision{{29, 1}}, 31, "expired 1-5"},
		"it was taken back in time":       {[]revision{{2, 1}, {8, 30}}, 20, "missing 1-5"},
		"it was taken back too late":      {[]revision{{2, 1}, {10, 30}}, 20, "expired 1-5"},
		"a second shortening waits again": {[]revision{{2, 5}, {8, 1}}, 10, "missing 1-5"},
		"it was lengthened in time":       {[]revision{{20, 400}}, 40, "missing 1-5"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t)
			s.in.Adopted = Adoptions{}
			for revision := range s.Chain.Ref().Revision {
				s.in.Adopted[revision+1] = s.at(-3600)
			}
			for _, r := range c.revisions {
				s.AdoptPolicy(s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
					doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{recipient}, Keep: r.keep * statement.Day}
				}), "dave"))
				s.in.Adopted[s.Chain.Ref().Revision] = s.at(r.day * statement.Day)
			}
			s.in.Now = s.at(c.day * statement.Day)
			s.chunks = nil
			s.expect(t, "", c.want)
		})
	}
}
