package lint

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// withSSO returns a policy that causes no warnings. The group corp:dba and the workload identity deploy may request
// db-admin, and bob or carol approves.
func withSSO(t *testing.T) policy.Document {
	d := goodPolicy(t, "sign_in")
	d.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"alice", "bob", "carol"}}
	brokertest.AddSecurityKeys(&d, d.Stewards.People...)
	brokertest.RequireAdminFactor(&d, policy.SecurityKey)
	changingCorp(func(i *policy.Issuer) { i.SecondFactor = map[string][]string{"amr": {"mfa"}} })(&d)
	return d
}

func changingCorp(change func(*policy.Issuer)) func(*policy.Document) {
	return func(d *policy.Document) {
		issuer := d.Issuers["corp"]
		change(&issuer)
		d.Issuers["corp"] = issuer
	}
}

func deployClaims(claims map[string]string) func(*policy.Document) {
	return func(d *policy.Document) {
		d.Machines["deploy"] = policy.Machine{Issuer: "github", Claims: claims, Lasts: hour}
	}
}

// addingOpenRole returns a policy edit that adds a role which the identity provider github could obtain without
// anybody's help.
func addingOpenRole(change func(*policy.Role)) func(*policy.Document) {
	return func(d *policy.Document) {
		role := d.Roles["db-admin"]
		role.Eligible = []policy.Name{"deploy"}
		role.Approvals = policy.Approvals{None: true}
		role.Accounts = []statement.Account{"release"}
		role.Trusts = []statement.IssuerName{"github"}
		change(&role)
		d.Roles["release"] = role
	}
}

func TestLintWarnsAboutRiskySSOSettings(t *testing.T) {
	dbAdmin := func(change func(*policy.Role)) func(*policy.Document) { return changingRole("db-admin", change) }
	for what, test := range map[string]struct {
		change func(*policy.Document)
		want   string // the beginning of the only warning
	}{
		"nothing":                      {func(*policy.Document) {}, ""},
		"a pipeline with its own role": {addingOpenRole(func(*policy.Role) {}), ""},
		"an auditor who could be any SSO user": {func(d *policy.Document) {
			d.People["frank"] = policy.PersonEntry{Keys: []statement.Key{signtest.Public(signtest.Ed25519("frank"))},
				Account: "frank"}
			d.Auditors = []statement.Person{"frank"}
			dbAdmin(func(r *policy.Role) {
				r.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.SamePair: policy.DemandReview}
			})(d)
		}, "auditors: frank could be any user of corp"},
		"trust without effect": {dbAdmin(func(r *policy.Role) { r.Trusts = []statement.IssuerName{"corp"} }),
			"roles.db-admin.trusts.corp: has no effect"},
		"a provider that is root": {addingOpenRole(func(r *policy.Role) { r.Accounts = []statement.Account{"root"} }),
			"roles.release.trusts.github: lets anyone who controls github become root on hosts with tier=db through a root login"},
		"a provider gets an account that another role guards": {
			addingOpenRole(func(r *policy.Role) { r.Accounts = []statement.Account{"postgres"} }),
			"roles.release.trusts.github: lets github alone grant logging in as postgres, but db-admin does not trust github"},
		"since iat": {changingCorp(func(i *policy.Issuer) { i.SinceIssued = true }), "issuers.corp.since: is iat"},
		"an account that people can edit": {changingCorp(func(i *policy.Issuer) { i.Account = "email" }),
			"issuers.corp.account: is email"},
		"a subject that can pass on": {changingCorp(func(i *policy.Issuer) { i.Subject = "upn" }), "issuers.corp.subject: is upn"},
		"all of Google": {changingCorp(func(i *policy.Issuer) { i.URL = "https://accounts.google.com" }),
			"issuers.corp.claims: does not include hd"},
		"True": {changingCorp(func(i *policy.Issuer) { i.Claims = map[string]string{"staff": "True"} }),
			"issuers.corp.claims.staff: is compared case-sensitively: write true"},
		"listed keys of a hosted provider": {changingCorp(func(i *policy.Issuer) {
			i.URL = "https://corp.okta.com"
			i.KeysURL = ""
			i.Keys = brokertest.NewProvider(t, "corp").Issuer().Keys
		}), "issuers.corp.keys: lists fixed keys, but this identity provider rotates"},
		"a sign-in shorter than the window": {changingCorp(func(i *policy.Issuer) { i.Lasts = 60 }),
			"roles.db-admin.longest: can never be reached with an SSO session at corp"},
		"a sign-in shorter than wait and window": {changingCorp(func(i *policy.Issuer) { i.Lasts = hour - 60 }),
			"roles.db-admin.pending: is 30m, but an SSO session at corp lasts 59m, so an approval after more than 29m"},
		"a token shorter than wait and window": {dbAdmin(func(r *policy.Role) { r.Pending = hour }),
			"roles.db-admin.pending: is 1h, but a token of deploy lasts 1h"},
		"a repository by name": {deployClaims(map[string]string{"repository": "corp/shop", "ref": "refs/heads/main"}),
			"machines.deploy.claims.repository: is a name"},
		"any repository": {deployClaims(map[string]string{"ref": "refs/heads/main"}), "machines.deploy.claims: do not include repository_id"},
		"any branch":     {deployClaims(map[string]string{"repository_id": "42"}), "machines.deploy.claims: do not restrict the branch"},
		"a pattern": {deployClaims(map[string]string{"repository_id": "42", "ref": "refs/tags/*"}),
			"machines.deploy.claims.ref: contains *"},
		"two machines alike": {func(d *policy.Document) {
			d.Machines["tests"] = d.Machines["deploy"]
			changeRole(d, "db-admin", func(r *policy.Role) { r.Eligible = append(r.Eligible, "tests") })
		}, "machines.tests.claims: are the same as those of deploy"},
		"a machine without a role": {dbAdmin(func(r *policy.Role) { r.Eligible = []policy.Name{"corp:dba"} }),
			"machines.deploy: is not used"},
		"a machine of a pool": {func(d *policy.Document) {
			changeRole(d, "db-admin", func(r *policy.Role) { r.Eligible = []policy.Name{"corp:dba"} })
			d.Pools = map[statement.PoolName]policy.Pool{"web": {Names: "web-*", Labels: map[string]string{"tier": "web"},
				Networks: []string{"10.1.0.0/16"}, Most: 5, Silence: hour, By: "deploy", Instance: "run_id"}}
		}, ""},
		"a provider opens own accounts": {func(d *policy.Document) {
			changingCorp(func(i *policy.Issuer) { i.Account = "login" })(d)
			addingOpenRole(func(r *policy.Role) {
				r.Eligible = []policy.Name{"corp:all"}
				r.Trusts = []statement.IssuerName{"corp"}
				r.OwnAccount = policy.OwnAccountOpen
				r.Factors.Ask = policy.SignInFactor
			})(d)
		}, "roles.release.trusts.corp: lets anyone who controls corp log in to the account of any of its users"},
		"an issuer without a role": {dbAdmin(func(r *policy.Role) { r.Eligible = []policy.Name{"deploy"} }),
			"issuers.corp: is not used"},
		"one listed approver beside a directory's": {dbAdmin(func(r *policy.Role) {
			r.Eligible = []policy.Name{"deploy"}
			r.Approvals.From = []policy.Name{"bob", "corp:leads"}
		}), ""},
		"an approver who cannot sign in": {dbAdmin(func(r *policy.Role) { r.Factors.Approve = policy.SignInFactor }),
			"roles.db-admin.approvals: requires SSO with MFA, so users without subjects, such as carol, cannot approve"},
		"an emergency that needs the provider": {addingOpenRole(func(r *policy.Role) {
			r.Emergency = true
			r.Approvals = policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}
		}), "roles.release.emergency: requires SSO"},
		"a review that misses the directory": {dbAdmin(func(r *policy.Role) {
			r.Eligible = append([]policy.Name{"alice"}, r.Eligible...)
			r.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"approvers"}}
		}), "roles.db-admin.review: covers only users listed in the policy: also review corp:dba"},
		"a review of nobody": {dbAdmin(func(r *policy.Role) {
			r.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"approvers"}}
		}), "roles.db-admin.review: covers no users, because no user listed in the policy is eligible: review corp:dba at the identity provider, deploy under machines"},
	} {
		doc := withSSO(t)
		test.change(&doc)
		if err := doc.Check(); err != nil {
			t.Errorf("%s: %v", what, err)
			continue
		}
		got := Warnings(&doc, 0)
		if len(got) != min(len(test.want), 1) || !strings.HasPrefix(got.Error(), test.want) {
			t.Errorf("%s: got %q, want %q", what, got.Error(), test.want)
		}
	}
}

func TestLintTreatsRoleWithSSOMFAAsStricterThanRoleWithoutMFA(t *testing.T) {
	doc := withSSO(t)
	strict := doc.Roles["db-admin"]
	strict.Eligible = []policy.Name{"corp:dba"}
	strict.Factors.Ask = policy.SignInFactor
	doc.Roles["strict"] = strict
	want := "roles.db-admin.approvals: requires 1 approval for logging in as postgres, but strict requires 1 approval and SSO with MFA"
	if got := Warnings(&doc, 0); len(got) != 1 || !strings.HasPrefix(got.Error(), want) {
		t.Errorf("got %q", got.Error())
	}
}
