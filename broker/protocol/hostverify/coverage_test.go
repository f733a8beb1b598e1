package hostverify_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// pool is a fixture with a one-hour grant for the label tier=web. app-1 and app-2 have that label, and db1 does not.
type pool struct {
	*brokertest.Pools
	dossier     broker.Dossier
	from        statement.Time
	keys        map[statement.HostName]ssh.Signer
	hasAllHosts bool
	steps       []func(*hostverify.Fleet) error
}

func newPool(t *testing.T, edits ...func(*policy.Document, *policy.Role)) *pool {
	p := &pool{keys: map[statement.HostName]ssh.Signer{}, hasAllHosts: true}
	p.Pools = brokertest.NewWithPools(t, func(doc *policy.Document) {
		role := doc.Roles["web-deploy"]
		role.ByLabel = true
		for _, edit := range edits {
			edit(doc, &role)
		}
		doc.Roles["web-deploy"] = role
	})
	p.dossier.Request = p.SignRequest("alice", "web-deploy", "", 3600, brokertest.Key(t), func(r *statement.Request) {
		r.Hosts = nil
		r.Labels = map[string]string{"tier": "web"}
	})
	p.from = must(broker.Prove(p.Chain, p.dossier)).From
	p.enrol("app-1", 0)
	p.enrol("app-2", 0)
	db1 := p.Enrolment("db1", "db", brokertest.Key(t))
	p.steps = append(p.steps, func(f *hostverify.Fleet) error { return f.AddEnrolment(db1) })
	p.report("app-1", 1, statement.GrantEnded, 3600)
	return p
}

func (p *pool) enrol(name statement.HostName, later statement.Seconds) {
	if p.keys[name] == nil {
		p.keys[name] = brokertest.Key(p.T)
	}
	body, signers := p.DraftEnrolment(p.ByKey(name), name, p.keys[name])
	body.Created = body.Created.Add(later)
	body.NotAfter = body.NotAfter.Add(later)
	p.steps = append(p.steps, func(f *hostverify.Fleet) error { return f.AddEnrolment(must(statement.Sign(body, signers...))) })
}

func (p *pool) drop(name statement.HostName, at statement.Seconds) {
	p.steps = append(p.steps, func(f *hostverify.Fleet) error {
		f.AddDrop(name, must(statement.KeyOf(p.keys[name].PublicKey())), p.from.Add(at))
		return nil
	})
}

// report adds a host's report, dated at seconds after the grant's start. It names the grant unless it is dated after
// the window.
func (p *pool) report(name statement.HostName, number uint64, what statement.ReportWhat, at statement.Seconds,
	edits ...func(*statement.Report)) {
	r := statement.Report{Head: p.Head(statement.KindReport, ""), Sequence: number, What: what, Service: "sshd", At: p.from.Add(at)}
	r.Host = name
	r.Created = r.At
	r.NotAfter = r.At + 60
	if at <= 3600 {
		r.Grant = string(p.dossier.Stem().Grant())
	}
	if what == statement.SessionOpened {
		r.Session = "s-1"
		r.Account = "deploy"
	}
	for _, edit := range edits {
		edit(&r)
	}
	p.steps = append(p.steps, func(f *hostverify.Fleet) error { return f.AddReport(must(statement.Sign(r, p.keys[name]))) })
}

func (p *pool) revise(edit func(*policy.Document)) {
	p.AdoptPolicy(p.SignPolicy(p.NextPolicy(edit), "dave"))
}

func (p *pool) verdict() string {
	trust := hostverify.Trust{Chain: p.Chain}
	fleet := hostverify.NewFleet(trust, nil, p.hasAllHosts)
	for _, step := range p.steps {
		must(0, step(fleet))
	}
	v := verdictOf(fleet.Coverage(must(hostverify.ProveGrant(trust, p.dossier)), p.from+7200, ""))
	words := []string{string(v.State)}
	for _, r := range v.Reasons {
		words = append(words, strings.TrimSpace(fmt.Sprint(r.Code, " ", r.Host)))
	}
	return strings.Join(words, ", ")
}

func TestGrantIsVerifiedOnlyAfterAllItsHostsFinishReporting(t *testing.T) {
	const missing = "incomplete, reports-missing app-2"
	ends := func(p *pool) { p.report("app-2", 1, statement.GrantEnded, 3600) }
	for name, c := range map[string]struct {
		change func(*pool)
		want   string
	}{
		"both report the end":          {ends, "verified"},
		"one is silent":                {func(*pool) {}, missing},
		"a report before it is lost":   {func(p *pool) { p.report("app-2", 2, statement.GrantEnded, 3600) }, missing},
		"not all hosts were read":      {func(p *pool) { ends(p); p.hasAllHosts = false }, "incomplete, hosts-unknown"},
		"one never saw the grant":      {func(p *pool) { p.report("app-2", 1, statement.LogRefused, 5000) }, "verified"},
		"one was dropped before":       {func(p *pool) { p.drop("app-2", -600) }, "verified"},
		"and returned afterwards":      {func(p *pool) { p.drop("app-2", -600); p.enrol("app-2", 5000) }, "verified"},
		"and returned in the window":   {func(p *pool) { p.drop("app-2", -600); p.enrol("app-2", 600) }, missing},
		"one is dropped in the window": {func(p *pool) { p.drop("app-2", 600) }, missing},
		"one enrols afterwards":        {func(p *pool) { ends(p); p.enrol("app-3", 5000) }, "verified"},
		"a report is lost between the end and the scan for leftovers": {func(p *pool) {
			ends(p)
			p.report("app-2", 3, statement.ResidueFound, 3600, func(r *statement.Report) { r.Items = []string{"setuid: /tmp/sh"} })
		}, "verified"},
		"a report is lost between the end and a refused login": {func(p *pool) {
			ends(p)
			p.report("app-2", 3, statement.SessionRefused, 3600)
		}, "verified"},
		"a report is lost between the end and another session": {func(p *pool) {
			ends(p)
			p.report("app-2", 3, statement.SessionOpened, 3600)
		}, missing},
		"reports are lost when one returns to a snapshot, with the clock of that time": {func(p *pool) {
			p.report("app-2", 1, statement.SessionOpened, 10)
			p.report("app-2", 10001, statement.LogRefused, -9000, func(r *statement.Report) { r.Grant = "" })
			p.report("app-2", 10002, statement.GrantEnded, 3600)
		}, missing},
		"a later report may have overtaken a session": {func(p *pool) {
			p.report("app-2", 1, statement.SessionOpened, 10)
			p.report("app-2", 2, statement.LogRefused, 5000)
		}, missing},
		"a later report says that it did": {func(p *pool) {
			p.report("app-2", 1, statement.LogRefused, 5000, func(r *statement.Report) { r.Order = statement.Ahead })
		}, missing},
		"a later report kept its turn": {func(p *pool) {
			p.report("app-2", 1, statement.SessionOpened, 10)
			p.report("app-2", 2, statement.SessionOpened, 5000)
		}, "verified"},
		"the pool has other labels by now": {func(p *pool) {
			p.revise(func(doc *policy.Document) {
				app := doc.Pools["app"]
				app.Labels = map[string]string{"tier": "app"}
				doc.Pools["app"] = app
			})
		}, missing},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool(t)
			c.change(p)
			if p.verdict() != c.want {
				t.Errorf("got %q, want %q", p.verdict(), c.want)
			}
		})
	}
}

// Hosts up to 0.3.0 report the end of a grant at once, and a sudo run's command up to 20 seconds after it began.
func TestGrantIsIncompleteUntilLastSudoCommandIsReported(t *testing.T) {
	const running, missing = "incomplete, running app-2", "incomplete, reports-missing app-2"
	sudo := func(r *statement.Report) {
		r.Session = "s-1"
		r.Service = "sudo"
		r.Account = "root"
	}
	ran := func(edit func(*statement.Report)) func(*pool) {
		return func(p *pool) {
			p.report("app-2", 3, statement.CommandRan, 100, sudo, func(r *statement.Report) { r.Command = "/x" }, edit)
		}
	}
	for name, c := range map[string]struct {
		ended statement.Seconds
		then  func(*pool)
		want  string
	}{
		"it never arrives":          {101, func(*pool) {}, running},
		"its number is skipped":     {101, func(p *pool) { p.report("app-2", 4, statement.SessionOpened, 5000) }, missing},
		"it follows the end":        {101, ran(func(*statement.Report) {}), "verified"},
		"it names another grant":    {101, ran(func(r *statement.Report) { r.Grant = "g-" + strings.Repeat("a", 26) }), "verified"},
		"the next agent reports it": {101, ran(func(r *statement.Report) { r.Session = "" }), "verified"},
		"the host had none to send": {101, func(p *pool) { p.report("app-2", 3, statement.SessionOpened, 5000) }, "verified"},
		"the end came much later":   {200, func(*pool) {}, "verified"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool(t, func(doc *policy.Document, role *policy.Role) {
				role.Sudo = doc.Roles["db-admin"].Sudo
				role.RootEquivalent = doc.Roles["db-admin"].RootEquivalent
			})
			p.report("app-2", 1, statement.SessionOpened, 100, sudo)
			p.report("app-2", 2, statement.GrantEnded, c.ended)
			c.then(p)
			if p.verdict() != c.want {
				t.Errorf("got %q, want %q", p.verdict(), c.want)
			}
		})
	}
}

// After a restart, the agent reports the commands of its predecessor's runs without their sessions, and some seconds late.
func TestCommandWithoutSessionIDIsMatchedToSudoRunByTime(t *testing.T) {
	for name, c := range map[string]struct {
		first, command statement.Seconds // the second run begins at 100
		secondRan      bool
		want           string
	}{
		"the new agent has started a run":  {98, 98, true, "verified"},
		"in the same second":               {100, 100, true, "verified"},
		"sudo started a second earlier":    {100, 99, true, "verified"},
		"that run's command is still due":  {98, 98, false, "incomplete, running app-2"},
		"the command is of an earlier run": {98, 20, true, "incomplete, running app-2"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool(t, func(doc *policy.Document, role *policy.Role) {
				role.Sudo = doc.Roles["db-admin"].Sudo
				role.RootEquivalent = doc.Roles["db-admin"].RootEquivalent
			})
			sudo := func(session, command string) func(*statement.Report) {
				return func(r *statement.Report) {
					r.Session = session
					r.Service = "sudo"
					r.Account = "root"
					r.Command = command
					r.Created = p.from + 101
					r.NotAfter = p.from + 161
				}
			}
			p.report("app-2", 1, statement.SessionOpened, c.first, sudo("s-9", ""))
			p.report("app-2", 2, statement.SessionOpened, 100, sudo("s-10", ""))
			p.report("app-2", 3, statement.GrantEnded, 101)
			p.report("app-2", 4, statement.CommandRan, c.command, sudo("", "/x"))
			if c.secondRan {
				p.report("app-2", 5, statement.CommandRan, 100, sudo("s-10", "/y"))
			}
			if got := p.verdict(); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// Hosts up to 0.3.0 open a sudo run under the grant of its login, and report its command under the one that allowed it.
func TestGrantWithoutSudoRulesVerifiesEvenIfNoSudoCommandIsReported(t *testing.T) {
	p := newPool(t, func(_ *policy.Document, role *policy.Role) { role.Sudo = nil })
	p.report("app-2", 1, statement.SessionOpened, 100, func(r *statement.Report) { r.Service = "sudo" })
	p.report("app-2", 2, statement.GrantEnded, 101)
	if p.verdict() != "verified" {
		t.Errorf("got %q", p.verdict())
	}
}

func TestZeroValueHostsAndGrantsFailVerification(t *testing.T) {
	p := newPool(t)
	trust := hostverify.Trust{Chain: p.Chain}
	_, claimErr := hostverify.Claim{}.Verify(trust, true)
	_, openedErr := hostverify.Grant{}.AsOpened(broker.Grant{})
	for i, err := range []error{claimErr, openedErr, hostverify.Host{}.Doubt(), hostverify.Grant{}.CheckHost(hostverify.Host{}),
		must(hostverify.ProveGrant(trust, p.dossier)).CheckHost(hostverify.Host{})} {
		if err == nil {
			t.Errorf("check %d passed", i)
		}
	}
	a := hostverify.NewFleet(trust, nil, true).Coverage(hostverify.Grant{}, p.from, "")
	if state := verdictOf(a).State; state == "verified" || state == "incomplete" {
		t.Errorf("an account of no grant is %s", state)
	}
}

// verdictOf returns the verdict that follows from the gaps alone.
func verdictOf(a hostverify.Coverage) verdict.Verdict {
	var reasons []verdict.Reason
	for _, gap := range a.Gaps() {
		reasons = append(reasons, gap.Reason)
	}
	return verdict.Of(reasons...)
}

// bob narrows a request to db1 while two approvals are needed. Two others then complete it.
func TestApprovalByFormerApproverIsNotTreatedAsForged(t *testing.T) {
	approvers := func(names ...policy.Name) func(*policy.Document) {
		return func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.Eligible = []policy.Name{"alice"}
			role.Approvals = policy.Approvals{Count: 2, From: names}
			doc.Roles["db-admin"] = role
		}
	}
	d := brokertest.New(t, approvers("bob", "erin", "gwen"))
	request := d.SignRequest("alice", "db-admin", "db1", 3600, brokertest.Key(t), func(r *statement.Request) { r.Hosts = append(r.Hosts, "db2") })
	bobs := d.Approve("bob", request, func(d *statement.Decision) { d.Hosts = []statement.HostName{"db1"} })
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(approvers("erin", "gwen")), "dave"))
	others := []statement.Proof{d.Approve("erin", request, nil), d.Approve("gwen", request, nil)}
	trust := hostverify.Trust{Chain: d.Chain}
	g, err := hostverify.ProveGrant(trust, broker.Dossier{Request: request, Decisions: append(others, bobs)})
	if err != nil {
		t.Fatal(err)
	}

	// If his key was blocked instead, brokers left his approval out of the grant that they opened.
	g = must(g.AsOpened(must(broker.Prove(d.Chain, broker.Dossier{Request: request, Decisions: others}))))
	if hosts := hostverify.NewFleet(trust, nil, true).Coverage(g, 0, "").Hosts(); !slices.Equal(hosts, []statement.HostName{"db1", "db2"}) {
		t.Errorf("the account is of %v", hosts)
	}
	if _, err := hostverify.ProveGrant(trust, broker.Dossier{Request: request,
		Decisions: append(others, d.Approve("bob", request, nil))}); err == nil {
		t.Error("bob approved under the revision that had removed him")
	}
}

func TestGrantInAuditLogMustGiveItsUnixGroupsToTheRightAccount(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Groups = []policy.UnixGroup{"adm"}
		doc.Roles["db-admin"] = role
	})
	request := d.SignRequest("alice", "db-admin", "db1", 3600, brokertest.Key(t), nil)
	dossier := broker.Dossier{Request: request, Decisions: []statement.Proof{d.Approve("bob", request, nil)}}
	g := must(hostverify.ProveGrant(hostverify.Trust{Chain: d.Chain}, dossier))
	logged := must(broker.Prove(d.Chain, dossier))
	if _, err := g.AsOpened(logged); err != nil {
		t.Fatal(err)
	}
	logged.Account = "erin"
	if _, err := g.AsOpened(logged); err == nil {
		t.Error("a grant that gives alice's groups to erin was accepted")
	}
}

func TestGrantCoversHostByNameOrByLabelIfItsRoleIncludesTheHost(t *testing.T) {
	web := map[string]string{"tier": "web"}
	db1 := []statement.HostName{"db1"}
	for name, c := range map[string]struct {
		grant broker.Grant
		want  bool
	}{
		"by name, whatever the role reaches": {broker.Grant{Hosts: db1}, true},
		"by another name":                    {broker.Grant{Hosts: []statement.HostName{"db2"}}, false},
		"by label":                           {broker.Grant{Labels: web, Reach: policy.Selector{Names: db1}}, true},
		"by label, outside the role":         {broker.Grant{Labels: web}, false},
	} {
		if c.grant.Selects("db1", web) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
