package policyedit

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestPoolImagesNeedRebuildWhenStewardOrCustodianLosesAuthority(t *testing.T) {
	revision := func(change func(*policy.Document)) *policy.Document {
		doc := &policy.Document{People: map[statement.Person]policy.PersonEntry{"dave": {Keys: []statement.Key{"d"}},
			"erin": {Keys: []statement.Key{"e"}}},
			Breakglass: &policy.Breakglass{Needed: 1, Custodians: map[policy.CustodianName]statement.Key{"safe": "s"}}}
		doc.Stewards.People = []statement.Person{"dave"}
		doc.Stewards.Threshold = 1
		change(doc)
		return doc
	}
	for sentence, c := range map[string]struct {
		change func(*policy.Document)
		want   bool
	}{
		"a user leaves":           {func(d *policy.Document) { delete(d.People, "erin") }, false},
		"a steward joins":         {func(d *policy.Document) { d.Stewards.People = append(d.Stewards.People, "erin") }, false},
		"a steward is replaced":   {func(d *policy.Document) { d.Stewards.People[0] = "erin" }, true},
		"a steward has a new key": {func(d *policy.Document) { d.People["dave"].Keys[0] = "new" }, true},
		"more stewards must sign": {func(d *policy.Document) { d.Stewards.Threshold++ }, true},
		"a custodian is replaced": {func(d *policy.Document) { d.Breakglass.Custodians["safe"] = "new" }, true},
		"break-glass is removed":  {func(d *policy.Document) { d.Breakglass = nil }, true},
	} {
		if got := restrictsSigners(revision(func(*policy.Document) {}), revision(c.change)); got != c.want {
			t.Errorf("%s: %v", sentence, got)
		}
	}
}
