package policyedit

import (
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

func TestWarningsWithOneCauseShareALine(t *testing.T) {
	d := brokertest.New(t, nil)
	after := brokertest.New(t, func(doc *policy.Document) {
		doc.Roles["one"] = doc.Roles["root"]
		doc.Roles["two"] = doc.Roles["root"]
	})
	const want = "roles.one.sudo.root.commands.ALL, roles.two.sudo.root.commands.ALL: gives full root access, " +
		"and changes made as root can outlive the grant"
	if got := NewWarnings(d.Chain.Current(), after.Chain.Current(), brokertest.Now()); !slices.Contains(got, want) {
		t.Errorf("got %q", got)
	}
}
