package policy_test

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// withDirectory returns a policy with the identity providers corp and partner and the workload identity job, after edit
// has changed db-admin.
func withDirectory(t *testing.T, edit func(*policy.Role, *policy.Document)) *policy.Document {
	t.Helper()
	doc := *brokertest.New(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		brokertest.NewProvider(t, "partner").AddTo(doc)
		doc.Machines = map[statement.Person]policy.Machine{"job": {Issuer: "corp", Claims: map[string]string{"id": "1"}, Lasts: 60}}
	}).Chain.Current()
	role := doc.Roles["db-admin"]
	edit(&role, &doc)
	doc.Roles["db-admin"] = role
	doc = doc.Sorted()
	return &doc
}

func TestRoleMustExplicitlyTrustAProviderThatCouldObtainItAlone(t *testing.T) {
	type names = []policy.Name
	dba := names{"corp:dba"}
	for name, one := range map[string]struct {
		edit func(*policy.Role)
		want policy.Exposure
	}{
		"listed keys sign in": {func(r *policy.Role) { r.SignIn = "corp" }, policy.Exposure{}},
		"the directory asks":  {func(r *policy.Role) { r.Eligible = dba }, policy.Exposure{Asks: true}},
		"it approves":         {func(r *policy.Role) { r.Approvals.From = dba }, policy.Exposure{Approves: true}},
		"it does both": {func(r *policy.Role) {
			r.Eligible = dba
			r.Approvals = policy.Approvals{Count: 9, From: dba}
		},
			policy.Exposure{Asks: true, Approves: true, Opens: true}},
		"a listed person approves too": {func(r *policy.Role) {
			r.Eligible = dba
			r.And = []policy.Part{{Count: 1, From: dba}}
		},
			policy.Exposure{Asks: true, Approves: true}},
		"it stands in": {func(r *policy.Role) {
			r.Dated = []policy.Eligibility{{Who: "corp:dba", From: 1}}
			r.Fallback = []policy.Fallback{{After: 60, From: dba}}
		}, policy.Exposure{Asks: true, Approves: true, Opens: true}},
		"an emergency": {func(r *policy.Role) {
			r.Eligible = dba
			r.Emergency = true
			r.PlainKey = true
		},
			policy.Exposure{Asks: true, Opens: true}},
		"an active machine": {func(r *policy.Role) {
			r.Sudo = nil
			r.Active = []policy.Eligibility{{Who: "job"}}
		},
			policy.Exposure{Asks: true, Opens: true}},
	} {
		t.Run(name, func(t *testing.T) {
			doc := withDirectory(t, func(r *policy.Role, _ *policy.Document) { one.edit(r) })
			all := doc.Exposure("db-admin")
			if got, rests := all["corp"]; !rests || got != one.want || len(all) != 1 || len(doc.Exposure("root")) != 0 {
				t.Errorf("%+v, want %+v", all, one.want)
			}
			if err := doc.Check(); (err != nil) != one.want.Opens || (err != nil && !strings.Contains(err.Error(), "trusts: [corp]")) {
				t.Errorf("without trusts: %v", err)
			}
			trusting := withDirectory(t, func(r *policy.Role, _ *policy.Document) {
				one.edit(r)
				r.Trusts = []statement.IssuerName{"corp"}
			})
			if err := trusting.Check(); err != nil {
				t.Errorf("with trusts: %v", err)
			}
		})
	}
}

func TestInvalidSSOSettingsAreRefused(t *testing.T) {
	type role = policy.Role
	type document = policy.Document
	dba := []policy.Name{"corp:dba"}
	corp := func(doc *document, edit func(*policy.Issuer)) {
		issuer := doc.Issuers["corp"]
		edit(&issuer)
		doc.Issuers["corp"] = issuer
	}
	for want, edit := range map[string]func(*role, *document){
		"bob could also log in at corp":   func(r *role, d *document) { r.Eligible = dba; delete(d.People["bob"].Subjects, "corp") },
		"alice could also log in at corp": func(r *role, d *document) { r.Approvals.From = dba; delete(d.People["alice"].Subjects, "corp") },
		"at both corp and partner": func(r *role, _ *document) {
			r.Eligible = dba
			r.Approvals.From = []policy.Name{"partner:leads"}
		},
		"already the subject of alice": func(_ *role, d *document) { d.People["bob"].Subjects["corp"] = "id-alice" },
		"bob cannot log in with SSO": func(r *role, d *document) {
			r.SignIn = "corp"
			d.People["bob"].Subjects["corp"] = ""
		},
		"workload identities cannot approve": func(r *role, _ *document) { r.Approvals.From = []policy.Name{"job"} },
		"has no own account":                 func(r *role, _ *document) { r.Eligible = []policy.Name{"job"} },
		"totp only works for users listed in the policy": func(r *role, _ *document) {
			r.Eligible = dba
			r.Factors.Ask = policy.TOTP
		},
		`"acme" is not listed`:                  func(r *role, _ *document) { r.Eligible = []policy.Name{"acme:dba"} },
		"any customer of the identity provider": func(_ *role, d *document) { d.Machines["job"] = policy.Machine{Issuer: "corp", Lasts: 60} },
		"is also the name of a user or a group": func(_ *role, d *document) { d.Machines["bob"] = d.Machines["job"] },
		"is not listed under people":            func(_ *role, d *document) { d.Operators = []statement.Person{"zoe@corp"} },
		"must be an https URL": func(_ *role, d *document) {
			corp(d, func(i *policy.Issuer) {
				i.Keys = nil
				i.KeysURL = "http://corp.test"
			})
		},
		"must be PEM certificates":        func(_ *role, d *document) { corp(d, func(i *policy.Issuer) { i.CA = "ca.pem" }) },
		"is already the url of corp":      func(_ *role, d *document) { d.Issuers["partner"] = d.Issuers["corp"] },
		"requires signed policy format 5": func(_ *role, d *document) { d.V = 4 },
	} {
		if err := withDirectory(t, edit).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %s: %v", want, err)
		}
	}
}
