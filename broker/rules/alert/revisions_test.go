package alert

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

type edit = func(*policy.Document)

// newLogWithStewards returns the log of a company in which dave and gwen are stewards, and either can sign alone.
func newLogWithStewards(t *testing.T, rules int, edits ...edit) *testLog {
	r := newTestLog(t, func(doc *policy.Document) {
		companyPolicy(doc)
		doc.Stewards.People = []statement.Person{"dave", "gwen"}
		for _, change := range edits {
			change(doc)
		}
	}).underRules(rules)
	r.reportReady("db1")
	return r
}

// In each case, erin could not get root on db1 without approval before the revision, and can afterwards.
func TestWideningRootWithoutApprovalLeavesOpenAlert(t *testing.T) {
	byName := &policy.Selector{Names: []statement.HostName{"sandbox1"}}
	byLabel := &policy.Selector{Labels: map[string]string{"zone": "sandbox"}}
	limited := func(e policy.Eligibility) edit {
		return changeRole("instant", func(role *policy.Role) { role.Dated = []policy.Eligibility{e} })
	}
	labels := func(host statement.HostName) edit {
		return func(doc *policy.Document) {
			doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{host}, Labels: byLabel.Labels}}
		}
	}
	everywhere := changeRole("instant", func(role *policy.Role) {
		role.Dated = nil
		role.Eligible = []policy.Name{"erin", "sres"}
	})
	for name, c := range map[string]struct{ before, change edit }{
		"her limit to one host is dropped": {limited(policy.Eligibility{Who: "erin", Hosts: byName}), everywhere},
		"her start date is dropped":        {limited(policy.Eligibility{Who: "erin", From: monday + 60*day}), everywhere},
		"she joins the group that has no limit": {limited(policy.Eligibility{Who: "engineers", Hosts: byName}),
			func(doc *policy.Document) { doc.Groups["sres"] = []statement.Person{"erin", "sre"} }},
		"she joins the group that is preapproved everywhere": {
			changeRole("root", func(role *policy.Role) {
				role.Active = []policy.Eligibility{{Who: "engineers", Hosts: byName}, {Who: "owners"}}
			}),
			func(doc *policy.Document) { doc.Groups["owners"] = []statement.Person{"erin", "owner"} }},
		"db1 gets the label that she is limited to": {limited(policy.Eligibility{Who: "erin", Hosts: byLabel}), labels("db1")},
		"a host gets that label before it enrols":   {limited(policy.Eligibility{Who: "erin", Hosts: byLabel}), labels("db9")},
	} {
		for _, signers := range [][]statement.Person{{"dave"}, {"dave", "gwen"}} {
			t.Run(fmt.Sprint(name, signers), func(t *testing.T) {
				r := newLogWithStewards(t, 10, c.before)
				r.reviseBy(c.change, signers...)
				if open := r.open(policy.PolicyChange); len(open) != 1 || !strings.Contains(open[0].Text, "root without approval (role ") {
					t.Errorf("got %+v, want one open alert that names the role", open)
				}
			})
		}
	}
}

func TestRevisionByTwoStewardsLeavesOpenAlertOnlyIfSensitive(t *testing.T) {
	root := func(change func(*policy.Role)) edit { return changeRole("root", change) }
	dbAdmin := func(change func(*policy.Role)) edit { return changeRole("db-admin", change) }
	for name, c := range map[string]struct {
		isGrave bool
		change  edit
	}{
		"a user's key":    {false, addsKey("alice")},
		"an approver":     {false, joins("yann", "approvers")},
		"fewer approvals": {false, root(func(role *policy.Role) { role.Approvals.Count = 1 })},
		"longer grants":   {false, dbAdmin(func(role *policy.Role) { role.Longest *= 2 })},
		"more hosts":      {false, dbAdmin(func(role *policy.Role) { role.Hosts = policy.Selector{Any: true} })},
		"a new role":      {false, func(doc *policy.Document) { doc.Roles["copy"] = doc.Roles["db-admin"] }},
		"a removed role":  {false, func(doc *policy.Document) { delete(doc.Roles, "web-deploy") }},

		"a steward":              {true, func(doc *policy.Document) { doc.Stewards.People = []statement.Person{"dave", "erin", "gwen"} }},
		"another auditor":        {true, func(doc *policy.Document) { doc.Auditors = []statement.Person{"erin"} }},
		"a steward's key":        {true, addsKey("gwen")},
		"an auditor's key":       {true, addsKey("frank")},
		"a broker":               {true, addsBroker("b4")},
		"an alert is turned off": {true, setting(policy.Residue, policy.Off, 0)},
		"a role's alerts":        {true, dbAdmin(func(role *policy.Role) { role.ExpectChanges = !role.ExpectChanges })},

		"a key with unapproved root":    {true, addsKey("sre")},
		"unapproved root for longer":    {true, changeRole("instant", func(role *policy.Role) { role.Longest *= 2 })},
		"an unapproved role gives root": {true, changeRole("web-deploy", func(role *policy.Role) { role.Accounts = []statement.Account{"root"} })},
		"root in an emergency": {true, root(func(role *policy.Role) {
			role.Emergency = true
			role.PlainKey = true
		})},
		"root needs no grant": {true, func(doc *policy.Document) {
			for name := range doc.Roles {
				changeRole(name, func(role *policy.Role) { role.Hosts = policy.Selector{Names: []statement.HostName{"web1"}} })(doc)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			isOpen := func(rules int, signers ...statement.Person) bool {
				r := newLogWithStewards(t, rules)
				r.reviseBy(c.change, signers...)
				return len(r.open(policy.PolicyChange)) == 1
			}
			if got := isOpen(10, "dave", "gwen"); got != c.isGrave {
				t.Errorf("signed by two stewards: open is %t, want %t", got, c.isGrave)
			}
			if !isOpen(10, "dave") || !isOpen(9, "dave", "gwen") {
				t.Error("the alert must stay open with one steward, and under rules 9")
			}
		})
	}
}

func TestPolicyChangeAlertListsWeakenedControlsFirst(t *testing.T) {
	for want, change := range map[string]edit{
		"db-admin requires 1 approval":  changeRole("db-admin", func(role *policy.Role) { role.Approvals.Count = 1 }),
		"db-admin does not require MFA": changeRole("db-admin", func(role *policy.Role) { role.Factors = policy.Factors{} }),
		"db-admin now runs as root: ALL": changeRole("db-admin", func(role *policy.Role) {
			role.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}}
		}),
	} {
		r := newLogWithStewards(t, 10, changeRole("db-admin", func(role *policy.Role) {
			role.Approvals.Count = 2
			role.Factors.Ask = policy.TOTP
		}))
		r.revise(func(doc *policy.Document) {
			for n := range 7 {
				joins(weekUser(n), "engineers")(doc)
			}
			change(doc)
		})
		if got := r.open(policy.PolicyChange)[0].Text; !strings.HasPrefix(got, "policy revision 2: "+want) {
			t.Errorf("got %q, want it to begin with %q", got, want)
		}
	}
}

func TestAdminWhoRemovesTheOtherAdminMustWaitToCloseOwnAlerts(t *testing.T) {
	for rules, wantOpen := range map[int]int{9: 0, 10: 2} {
		r := newTestLog(t, nil).underRules(rules)
		r.revise(changeRole("root", func(role *policy.Role) { role.Approvals.Count = 1 }))
		r.revise(func(doc *policy.Document) { doc.Auditors = []statement.Person{"dave"} })
		r.revise(addsKey("alice")) // by now, dave is the only admin
		acknowledgeAll := func() int {
			body := statement.Acknowledgement{Head: statement.Head{Person: "dave", Deployment: r.deployment.Chain.Deployment()}, Own: true}
			for _, a := range r.open(policy.PolicyChange) {
				body.Alerts = append(body.Alerts, a.ID)
			}
			r.Add(&event.AlertsAcknowledged{Person: "dave", Proof: brokertest.Unsigned(body)})
			return len(r.open(policy.PolicyChange))
		}
		if open := acknowledgeAll(); open != wantOpen {
			t.Errorf("rules %d: %d alerts stay open at once, want %d", rules, open, wantOpen)
		}
		r.Now += day + 10
		if open := acknowledgeAll(); open != 0 {
			t.Errorf("rules %d: %d alerts stay open after a day, want 0", rules, open)
		}
	}
}

func TestAdminWhoseMFAWasResetByTheOnlyOtherAdminMayCloseAlertAtOnce(t *testing.T) {
	r := newTestLog(t, nil).underRules(10) // dave and frank are the only admins
	r.Add(&event.FactorReset{Person: "dave", Of: "frank", Proof: brokertest.Unsigned(statement.Factor{})})
	r.revise(addsKey("alice"))
	a := r.wantAlerts(t, policy.FactorChange, 1)[0]
	if !a.Involves("frank") || !a.NeedsOtherAt(r.detector.doc, "dave", r.Now) || a.NeedsOtherAt(r.detector.doc, "frank", r.Now) {
		t.Errorf("frank, and only frank, must be able to close %+v", a)
	}
}

func TestBlockedStewardKeyDoesNotCountAsSecondSignerForAlerts(t *testing.T) {
	r := newLogWithStewards(t, 10)
	r.Add(&event.KeysBlocked{Person: "gwen", Of: "gwen",
		Proof: brokertest.Unsigned(statement.Block{Of: "gwen", Keys: r.Policy.People["gwen"].Keys})})
	r.reviseBy(addsKey("alice"), "dave", "gwen")
	if open := r.open(policy.PolicyChange); len(open) != 1 {
		t.Errorf("got %+v, want one open alert", open)
	}
}

func TestChangingSubjectOfUserWhoGetsRootWithoutApprovalLeavesOpenAlert(t *testing.T) {
	for user, want := range map[statement.Person]int{"sre": 1, "alice": 0} {
		r := newLogWithStewards(t, 10, withBlocker(t))
		r.reviseBy(func(doc *policy.Document) {
			entry := doc.People[user]
			entry.Subjects = map[statement.IssuerName]string{"corp": "somebody-else"}
			doc.People[user] = entry
		}, "dave", "gwen")
		if open := r.open(policy.PolicyChange); len(open) != want {
			t.Errorf("%s: got %+v, want %d open", user, open, want)
		}
	}
}

func TestWideningEmergencyRootOrChangingItsUsersAccountLeavesOpenAlert(t *testing.T) {
	sandbox := map[string]string{"zone": "sandbox"}
	poolKey := signtest.Public(signtest.Ed25519("pool"))
	pool := func(labels map[string]string) edit {
		return func(doc *policy.Document) {
			doc.Pools = map[statement.PoolName]policy.Pool{"app": {Names: "app-*", Labels: labels, Networks: []string{"10.0.0.0/8"},
				Most: 10, Silence: policy.DefaultSilence, Keys: []statement.Key{poolKey}}}
		}
	}
	emergency := func(doc *policy.Document) {
		doc.V = 5
		pool(map[string]string{"zone": "production"})(doc)
		role := doc.Roles["root"]
		role.Emergency = true
		role.PlainKey = true
		role.Active = nil
		role.Eligible = []policy.Name{"oncall"}
		role.Hosts = policy.Selector{Labels: sandbox}
		doc.Roles["emergency-root"] = role
		doc.Groups["oncall"] = []statement.Person{"alice", "bob"}
	}
	onCall := func(users ...statement.Person) edit {
		return func(doc *policy.Document) { doc.Groups["oncall"] = users }
	}
	account := func(user statement.Person) edit {
		return func(doc *policy.Document) {
			entry := doc.People[user]
			entry.Account = "jenkins"
			doc.People[user] = entry
		}
	}
	one, two := []statement.Person{"dave"}, []statement.Person{"dave", "gwen"}
	for name, c := range map[string]struct {
		change  edit
		signers []statement.Person
		role    string // the role that the open alert must name; "" if the revision is routine
	}{
		"a user joins the eligible group": {onCall("alice", "bob", "erin"), one, "emergency-root"},
		"a new user is added to it":       {joins("yann", "oncall"), one, "emergency-root"},
		"the steward adds himself": {changeRole("emergency-root", func(role *policy.Role) {
			role.Eligible = []policy.Name{"dave", "oncall"}
		}), one, "emergency-root"},
		"a host gets the role's label": {func(doc *policy.Document) {
			doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: sandbox}}
		}, one, "emergency-root"},
		"an empty pool gets that label":       {pool(sandbox), two, "emergency-root"},
		"another account for unapproved root": {account("sre"), two, "instant"},
		"another account for emergency root":  {account("alice"), two, "emergency-root"},

		"a user leaves the eligible group":  {onCall("alice"), one, ""},
		"a new user joins another group":    {joins("yann", "engineers"), one, ""},
		"another account for somebody else": {account("erin"), two, ""},
	} {
		t.Run(name, func(t *testing.T) {
			for rules, role := range map[int]string{10: "", 11: c.role} {
				r := newLogWithStewards(t, rules, emergency)
				r.reviseBy(c.change, c.signers...)
				open := r.open(policy.PolicyChange)
				if role == "" && len(open) != 0 {
					t.Errorf("rules %d: got %+v, want a routine alert", rules, open)
				}
				if role != "" && (len(open) != 1 || !strings.Contains(open[0].Text, "root without approval (role "+role)) {
					t.Errorf("rules %d: got %+v, want one open alert that names %s", rules, open, role)
				}
			}
		})
	}
}
