package policy

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// withSudoFrom returns a policy in which web-deploy may restart nginx with sudo from its account deploy.
func withSudoFrom() Document {
	d := example()
	d.V = 5
	changeRole(&d, "web-deploy", func(r *Role) {
		r.Sudo = []SudoRule{{As: "root", Commands: []Command{"/usr/bin/systemctl restart nginx"}}}
		r.SudoFrom = "deploy"
	})
	return d
}

func TestInvalidSettingsForSudoFromASharedAccountAreRefused(t *testing.T) {
	role := func(change func(*Role)) func(*Document) {
		return func(d *Document) { changeRole(d, "web-deploy", change) }
	}
	second := func(tier string, commands ...Command) func(*Document) {
		return func(d *Document) {
			other := d.Roles["web-deploy"]
			other.Hosts = Selector{Labels: map[string]string{"tier": tier}}
			other.Sudo = []SudoRule{{As: "root", Commands: commands}}
			d.Roles["web-admin"] = other
		}
	}
	for name, c := range map[string]struct {
		change func(*Document)
		want   string // "": accepted
	}{
		"one of the role's accounts": {func(*Document) {}, ""},
		"an older version":           {func(d *Document) { d.V = 4 }, "requires signed policy format 5"},
		"no sudo rules":              {role(func(r *Role) { r.Sudo = nil }), "the role has no sudo"},
		"not its account":            {role(func(r *Role) { r.SudoFrom = "postgres" }), "is not among"},
		"a person's account":         {role(func(r *Role) { r.SudoFrom = "alice" }), "is not among"},
		"root": {role(func(r *Role) {
			r.SudoFrom = "root"
			r.Accounts = []statement.Account{"root"}
		}),
			"does not need sudo"},
		"a second role with the same rules": {second("web", "/usr/bin/systemctl restart nginx"), ""},
		"a second role with other rules":    {second("web", All), "sudo cannot tell the users of the two roles apart"},
		"a second role on other hosts":      {second("db", All), ""},
	} {
		d := withSudoFrom()
		c.change(&d)
		if err := d.Check(); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestPolicyVersionIsReadOnlyFromStartOfPayload(t *testing.T) {
	for payload, want := range map[string]int{`{"v":5,"kind"`: 5, `{"v":17,`: 17, `{"kind":"policy","v":5}`: 0, "": 0} {
		if got := VersionOf([]byte(payload)); got != want {
			t.Errorf("%s: %d, want %d", payload, got, want)
		}
	}
}
