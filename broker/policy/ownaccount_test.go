package policy

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestInvalidSettingsForPersonalAccountsAreRefused(t *testing.T) {
	for want, edit := range map[string]func(*Document){
		"": func(d *Document) { // it may be all that a role gives
			changeRole(d, "web-deploy", func(r *Role) {
				r.Accounts = nil
				r.Permit = []Permission{PortForwarding}
			})
			d.ListedKeysOnly = &ListedKeysOnly{Hosts: Selector{Any: true}, Except: []statement.Account{"svc"}}
		},
		"must be open or create": func(d *Document) { changeRole(d, "web-deploy", func(r *Role) { r.OwnAccount = "yes" }) },
		"set account for corp under issuers": func(d *Document) {
			changeRole(d, "reports", func(r *Role) { r.OwnAccount = OwnAccountOpen })
		},
		"job is a workload identity and has no own account": func(d *Document) {
			d.Machines = map[statement.Person]Machine{"job": {Issuer: "corp", Claims: map[string]string{"id": "1"}, Lasts: hour}}
			changeRole(d, "web-deploy", func(r *Role) { r.Eligible = []Name{"job"} })
		},
		"listed_keys_only.hosts": func(d *Document) { d.ListedKeysOnly = &ListedKeysOnly{} },
	} {
		doc := withEveryField()
		edit(&doc)
		if err := doc.Check(); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	doc := example()
	doc.ListedKeysOnly = (&ListedKeysOnly{Hosts: Selector{Any: true}})
	if doc.MinVersion() != 5 {
		t.Errorf("listed_keys_only is written in version %d", doc.MinVersion())
	}
}
