package exposure_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

const now statement.Time = 1_800_000_000

type (
	names    = []policy.Name
	role     = policy.Role
	document = policy.Document
)

// policyWith returns a valid policy with the issuers corp and ci, the workload identity job, and passkeys for bob and
// carol, after edit has changed it and its role db-admin. That role logs in to hosts with tier=db.
func policyWith(t *testing.T, edit func(*role, *document)) *document {
	t.Helper()
	doc := brokertest.Policy(now, func(name string) statement.Key { return signtest.Public(signtest.Ed25519(name)) })
	brokertest.NewProvider(t, "corp").AddTo(&doc)
	brokertest.NewProvider(t, "ci").AddTo(&doc)
	brokertest.AddPasskeys(&doc, "bob", "carol")
	doc.Machines = map[statement.Person]policy.Machine{
		"job": {Issuer: "ci", Claims: map[string]string{"id": "1"}, Lasts: 600}}
	r := doc.Roles["db-admin"]
	r.Sudo = nil
	edit(&r, &doc)
	doc.Roles["db-admin"] = r
	doc.V = policy.Version
	doc = doc.Sorted()
	if err := doc.Check(); err != nil {
		t.Fatal(err)
	}
	return &doc
}

func shareKeys(doc *document, url string) {
	corp := doc.Issuers["corp"]
	ci := doc.Issuers["ci"]
	if url != "" {
		corp.Keys = nil
		corp.KeysURL = url
	}
	ci.Keys = corp.Keys
	ci.KeysURL = corp.KeysURL
	doc.Issuers["corp"] = corp
	doc.Issuers["ci"] = ci
}

func TestRiskReportListsRolesThatACompromisedProviderCouldObtain(t *testing.T) {
	type provider = exposure.Provider
	trusted := []statement.IssuerName{"corp"}
	opens := provider{Exposure: policy.Exposure{Asks: true, Approves: true, Opens: true}, ApprovesAll: true}
	standsIn := func(after statement.Seconds) func(*role, *document) {
		return func(r *role, d *document) {
			d.Machines["job"] = policy.Machine{Issuer: "corp", Claims: map[string]string{"id": "1"}, Lasts: 600}
			r.Eligible = names{"alice", "job"}
			r.Trusts = trusted
			r.Fallback = []policy.Fallback{{After: after, From: names{"corp:leads"}}}
		}
	}
	for name, c := range map[string]struct {
		edit func(*role, *document)
		want provider
	}{
		"its group's eligibility has expired": {func(r *role, _ *document) {
			r.Dated = []policy.Eligibility{{Who: "corp:dba", Until: now}}
		}, provider{}},
		"its group's eligibility begins later": {func(r *role, _ *document) {
			r.Dated = []policy.Eligibility{{Who: "corp:dba", From: now + 3600}}
		}, provider{Exposure: policy.Exposure{Asks: true}}},
		"its group is active on a host that the role does not select": {func(r *role, d *document) {
			web1 := []statement.HostName{"web1"}
			d.HostLabels = []policy.HostLabels{{Hosts: web1, Labels: map[string]string{"tier": "web"}}}
			r.Active = []policy.Eligibility{{Who: "corp:dba", Hosts: &policy.Selector{Names: web1}}}
			r.Trusts = trusted
		}, provider{}},
		"its job's token lasts until the fallback applies": {standsIn(659), opens},
		"its job's token expires before the fallback applies": {standsIn(660),
			provider{Exposure: policy.Exposure{Asks: true, Approves: true}, ApprovesAll: true}},
		"its group approves an emergency role": {func(r *role, _ *document) {
			r.Emergency = true
			r.PlainKey = true
			r.Approvals.From = names{"corp:leads"}
		}, provider{Reviews: true}},
		"its group requests, and approvers use its MFA": {func(r *role, _ *document) {
			r.Eligible = names{"corp:dba"}
			r.Factors.Approve = policy.SignInFactor
		}, provider{Exposure: policy.Exposure{Asks: true}, LocksOut: true, FakesMFA: true}},
		"users must use another provider's MFA": {func(r *role, _ *document) {
			r.SignIn = "ci"
			r.Factors.Ask = policy.SignInFactor
		}, provider{}},
		"its key also signs for the requester's issuer": {func(r *role, d *document) {
			shareKeys(d, "")
			r.Eligible = names{"job"}
			r.Approvals.From = names{"corp:leads"}
		}, opens},
		"it also serves the keys of the requester's issuer": {func(r *role, d *document) {
			shareKeys(d, "https://corp.test/keys")
			r.Eligible = names{"job"}
			r.Approvals.From = names{"corp:leads"}
		}, opens},
	} {
		if got := exposure.Of(policyWith(t, c.edit), now).Providers("db-admin")["corp"]; got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestTwoProvidersWithTheSameKeyCauseAWarningUnlessRoleTrustsBoth(t *testing.T) {
	for _, trusts := range [][]statement.IssuerName{nil, {"ci", "corp"}} {
		warnings := lint.Risks(policyWith(t, func(r *role, d *document) {
			shareKeys(d, "")
			r.Eligible = names{"job"}
			r.Approvals.From = names{"corp:leads"}
			r.Trusts = trusts
		}), now).Error()
		if strings.Contains(warnings, "does not list corp") != (trusts == nil) || strings.Contains(warnings, "no effect") {
			t.Errorf("with trusts %v: %s", trusts, warnings)
		}
	}
}

func TestRiskReportSaysIfProviderCouldEnrolHostsOrBecomeAnAuditor(t *testing.T) {
	a := exposure.Of(policyWith(t, func(r *role, d *document) {
		d.Pools = map[statement.PoolName]policy.Pool{"vm": {Names: "vm-*", Labels: map[string]string{"tier": "web"},
			Networks: []string{"10.0.0.0/8"}, Most: 1, Silence: 60, By: "job", Instance: "id"}}
		d.Roles["audit"] = role{Admin: statement.Auditor, Active: []policy.Eligibility{{Who: "corp:audit"}},
			Approvals: r.Approvals, Trusts: []statement.IssuerName{"corp"}, Longest: 60, Default: 60, Pending: 60}
	}), now)
	pools := []exposure.Pool{{Pool: "vm", Issuer: "ci", Roles: []statement.RoleName{"root", "web-deploy"}}}
	auditors := []exposure.Auditor{{Issuer: "corp", Roles: []statement.RoleName{"audit"}}}
	if diff := cmp.Diff(pools, a.Pools()) + cmp.Diff(auditors, a.Auditors()); diff != "" {
		t.Error(diff)
	}
}

func TestRiskReportSaysWhatACompromisedMobileApprovalServerCouldDo(t *testing.T) {
	two := policy.Approvals{Count: 2, From: names{"bob", "carol"}}
	for name, c := range map[string]struct {
		edit              func(*role)
		approves          int
		revokes, withCorp bool
	}{
		"the provider requests, a tap approves": {func(*role) {}, 1, true, true},
		"the role accepts no passkeys":          {func(r *role) { r.Passkeys = 0 }, 0, true, false},
		"only a listed user requests":           {func(r *role) { r.Eligible = names{"alice"} }, 1, true, false},
		"fewer passkeys than approvals":         {func(r *role) { r.Approvals = two }, 1, true, false},
		"as many": {func(r *role) {
			r.Approvals = two
			r.Passkeys = 2
		}, 2, true, true},
		"the approver has no passkey": {func(r *role) { r.Approvals.From = names{"gwen"} }, 0, false, false},
		"the provider gives the rest": {func(r *role) {
			r.And = []policy.Part{{Count: 2, From: names{"corp:leads"}}}
		}, 1, true, true},
		"the provider needs no help": {func(r *role) {
			r.Approvals.From = names{"corp:leads"}
			r.Trusts = []statement.IssuerName{"corp"}
		}, 0, false, false},
		"the only requester has one of the two passkeys": {func(r *role) {
			r.Eligible = names{"bob"}
			r.Approvals.Count = 2
			r.Passkeys = 2
		}, 1, true, false},
	} {
		got := exposure.Of(policyWith(t, func(r *role, _ *document) {
			r.Eligible = names{"corp:analysts"}
			r.Passkeys = 1
			c.edit(r)
		}), now).ApprovalServer("db-admin")
		if got.Approves != c.approves || got.Revokes != c.revokes || slices.Contains(got.OpensWith, "corp") != c.withCorp {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestRiskReportSaysWhatEachStolenOperatorKeyCouldDo(t *testing.T) {
	type roles = []statement.RoleName
	got := exposure.Of(policyWith(t, func(r *role, d *document) {
		erin := d.People["erin"]
		erin.Keys = append(erin.Keys, signtest.Public(signtest.SecurityEd25519("erin")))
		d.People["erin"] = erin
		d.OperatorSecondFactor = policy.SecurityKey
		d.Roles["operate"] = role{Admin: statement.Operator, Eligible: names{"erin"}, Approvals: r.Approvals,
			Longest: 60, Default: 60, Pending: 60}
		r.Approvals.From = names{"bob", "dave"}
		r.Factors.Ask = policy.SecurityKey
	}), now).OperatorKeys()
	want := []exposure.OperatorKey{
		{Person: "dave", Manages: exposure.ManagesNever, ChangesPolicy: true, Unblocks: true, Reads: true,
			Approves: roles{"db-admin"}},
		{Person: "erin", Manages: exposure.ManagesNever, Opens: roles{"web-deploy"}, Asks: roles{"operate"}},
		{Person: "erin", SecurityKey: true, Manages: exposure.ManagesWithGrant, Restores: true,
			Opens: roles{"web-deploy"}, Asks: roles{"db-admin", "operate"}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
