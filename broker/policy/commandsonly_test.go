package policy

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestRoleLimitedToSingleCommandsMayGiveOnlyApprovedLogins(t *testing.T) {
	const unread, unused = "nobody reads", "a command gets no"
	for name, c := range map[string]struct {
		change func(*Role)
		want   string // part of the problem with commands_only; "" if the policy is valid
	}{
		"accounts and approvals": {func(*Role) {}, ""},
		"no approvals":           {func(r *Role) { r.Approvals = Approvals{None: true} }, unread},
		"an active user":         {func(r *Role) { r.Active = []Eligibility{{Who: "bob"}} }, unread},
		"emergency":              {func(r *Role) { r.Emergency = true }, unread},
		"no accounts":            {func(r *Role) { r.Accounts = nil }, "requires accounts"},
		"own_account":            {func(r *Role) { r.OwnAccount = OwnAccountOpen }, unused},
		"sudo":                   {func(r *Role) { r.Sudo = example().Roles["db-admin"].Sudo }, unused},
		"groups":                 {func(r *Role) { r.Groups = []UnixGroup{"www"} }, unused},
		"permit":                 {func(r *Role) { r.Permit = []Permission{PortForwarding} }, unused},
		"by_label":               {func(r *Role) { r.ByLabel = true }, unused},
	} {
		doc := withCommandsOnly()
		changeRole(&doc, "db-admin", c.change)
		err := doc.Check()
		problems, _ := errors.AsType[Problems](err)
		isWanted := func(p Problem) bool {
			return strings.Contains(p.Error(), "commands_only") && strings.Contains(p.Error(), c.want)
		}
		if (c.want == "" && err != nil) || (c.want != "" && !slices.ContainsFunc(problems, isWanted)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func withCommandsOnly() Document {
	doc := example()
	doc.V = Version
	changeRole(&doc, "db-admin", func(r *Role) {
		r.Sudo = nil
		r.CommandsOnly = true
	})
	return doc
}

func TestOlderPolicyFormatCannotLimitARoleToSingleCommands(t *testing.T) {
	doc := withCommandsOnly()
	if v := doc.MinVersion(); v != 8 || RulesFor(v) != 10 || RulesFor(7) != 8 {
		t.Errorf("got version %d and rules %d; version 7 needs rules %d", v, RulesFor(v), RulesFor(7))
	}
	doc.V = 7
	if err := doc.Check(); err == nil || !strings.Contains(err.Error(), "commands_only") {
		t.Errorf("in version 7: got %v", err)
	}
}
