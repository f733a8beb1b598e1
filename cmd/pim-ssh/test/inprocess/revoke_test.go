package inprocess

import (
	"crypto/ed25519"
	"maps"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

func TestRevokeFailsIfTheBrokerDoesNotReportTheEnd(t *testing.T) {
	t.Parallel()
	o := startLyingBroker(t, false)
	o.earlyEnd = nil
	_, stderr, code := o.user("bob").Run("revoke", o.id, "--wait", "3s")
	if code != 5 || !strings.Contains(stderr, "the broker does not report that the grant has ended") {
		t.Errorf("exit %d\n%s", code, stderr)
	}
}

// endReport returns a host's signed report that the request's grant has ended there.
func (s *deployment) endReport(host statement.HostName, request statement.Proof) statement.Proof {
	return *s.report(host, s.machines[host], statement.Report{What: statement.GrantEnded, Sessions: 2,
		Grant: string(broker.StemOf(request.Hash()).Grant())})
}

// lyingBroker claims that both db1 and db2 have confirmed the end of alice's grant, but has a signed report only from
// db1.
type lyingBroker struct {
	*hostileBroker
	asked statement.Proof
	id    string
}

func startLyingBroker(t *testing.T, byLabel bool) lyingBroker {
	o := lyingBroker{hostileBroker: startHostileBroker(t, realIdentity)}
	labels := map[string]string{"tier": "db"}
	o.hosts = append(o.hosts, o.enrol("db2", labels))
	if byLabel {
		chain, err := client.VerifyChain(append(o.chain.Proofs(), o.revise(o.chain, func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.ByLabel = true
			doc.V = policy.Version
			doc.Roles = maps.Clone(doc.Roles)
			doc.Roles["db-admin"] = role
		})))
		o.must(err)
		o.chain = chain
	}
	o.asked = o.request("alice", func(r *statement.Request) {
		r.Hosts = []statement.HostName{"db1", "db2"}
		if byLabel {
			r.Hosts = nil
			r.Labels = labels
		}
	})
	o.id = string(broker.StemOf(o.asked.Hash()).Grant())
	o.activity = []statement.Proof{o.endReport("db1", o.asked)}
	o.filed = []statement.Proof{o.asked}
	o.earlyEnd = &api.EarlyEnd{Grant: broker.GrantID(o.id), Person: "alice", Role: "db-admin", Phase: broker.PhaseRevoked,
		State: api.EndConfirmed, Until: 1, Hosts: 2, Confirmed: 2}
	return o
}

func TestWaitingForARevocationSucceedsOnlyOnHostsSignedConfirmations(t *testing.T) {
	const disputed = "shows no signed report from db2; if this lasts, tell an operator"
	confirm := func(o lyingBroker, _ *clitest.User) { o.activity = append(o.activity, o.endReport("db2", o.asked)) }
	for name, c := range map[string]struct {
		byLabel bool
		change  func(lyingBroker, *clitest.User)
		code    int
		want    string
	}{
		"both have signed":           {false, confirm, 0, `confirmed by every host \(db1, db2\); 4 open sessions ended\n`},
		"both have signed, by label": {true, confirm, 0, `confirmed by every known host .*\n.*the list of hosts is unverified\n`},
		"no report":                  {false, func(lyingBroker, *clitest.User) {}, 5, disputed},
		"no report, by label":        {true, func(lyingBroker, *clitest.User) {}, 5, disputed},
		"the window is said to be over": {false, func(o lyingBroker, _ *clitest.User) {
			o.earlyEnd.State = api.EndExpired
			o.earlyEnd.Unconfirmed = []api.UnconfirmedHost{{Host: "db2"}}
		}, 5, "not yet confirmed by db2; sessions there may run until 20"},
		"another host's key": {false, func(o lyingBroker, u *clitest.User) {
			o.machines["db2"] = o.machines["db1"]
			confirm(o, u)
		}, 5, disputed},
		"another grant's end": {false, func(o lyingBroker, _ *clitest.User) {
			o.activity = append(o.activity, o.endReport("db2", o.request("alice", func(*statement.Request) {})))
		}, 5, disputed},
		"another kind of report": {false, func(o lyingBroker, _ *clitest.User) {
			o.activity = append(o.activity, *o.report("db2", o.machines["db2"], statement.Report{What: statement.SessionClosed,
				Grant: o.id, Session: "s-1", Service: "sshd", Account: "postgres"}))
		}, 5, disputed},
		"a named host is hidden": {false, func(o lyingBroker, _ *clitest.User) { o.hosts = o.hosts[:2] }, 5, disputed},
		"a known host is hidden, by label": {true, func(o lyingBroker, u *clitest.User) {
			u.Run("host", "list")
			o.hosts = o.hosts[:2]
		}, 5, disputed},
		"a relabelled host is left out": {true, func(o lyingBroker, u *clitest.User) {
			u.Run("host", "list")
			chain, err := client.VerifyChain(append(o.chain.Proofs(), o.revise(o.chain, func(doc *policy.Document) {
				doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db2"}, Labels: map[string]string{"tier": "web"}}}
			})))
			o.must(err)
			o.chain = chain
		}, 5, disputed},
		"the grant is shown as pending": {false, func(o lyingBroker, _ *clitest.User) {
			o.showRequest = func(d broker.Dossier) any {
				view := o.view(broker.Dossier{Request: d.Request})
				view.State = api.Pending
				view.Grant = nil
				return view
			}
		}, 5, disputed},
	} {
		for command, person := range map[string]statement.Person{"revoke": "bob", "cancel": "alice"} {
			t.Run(command+"/"+name, func(t *testing.T) {
				t.Parallel()
				o := startLyingBroker(t, c.byLabel)
				u := o.user(person)
				c.change(o, u)
				_, stderr, code := u.Run(append([]string{command, o.id}, map[int][]string{0: {"--wait", "1m"}}[c.code]...)...)
				if code != c.code || !regexp.MustCompile(c.want).MatchString(stderr) {
					t.Errorf("exit %d\n%s", code, stderr)
				}
			})
		}
	}
}

// showRevoked makes the broker claim that its request's grant was revoked, and that every host has confirmed the end.
func (o *hostileBroker) showRevoked() {
	ended := &broker.Ended{How: broker.EndedByRevoke, At: o.now()}
	o.showRequest = func(d broker.Dossier) any {
		d.Ended = ended
		return o.view(d)
	}
	o.showGrant = func(g api.GrantView) any {
		g.Dossier.Ended = ended
		g.EndedOn = []broker.EndedOn{{Host: "db1", At: 1}, {Host: "db2", At: 1}}
		return g
	}
	o.earlyEnd = &api.EarlyEnd{Grant: o.lastRequest().Stem().Grant(), Person: "alice", Role: "db-admin", Phase: broker.PhaseRevoked,
		State: api.EndConfirmed, Until: 1, Hosts: 2, Confirmed: 2}
}

func TestNoCommandTrustsBrokersClaimThatHostConfirmedRevocation(t *testing.T) {
	const unconfirmed, inJSON = `not yet confirmed by db2; sessions there may run\s+until`, `"confirmed":1,"unconfirmed":\[{"host":"db2"`
	for line, want := range map[string]string{
		"show ID":                    unconfirmed,
		"show ID --json":             `"ended_on":\[{"host":"db1"[^]{]*\].*` + inJSON,
		"status":                     unconfirmed,
		"status --json":              inJSON,
		"status --json --all":        inJSON,
		"revoke ID --wait 5s":        `confirmed by 1 of 2 hosts \(db1\); 2 open sessions ended\n(.*\n)*.*` + unconfirmed,
		"revoke ID --no-wait --json": inJSON,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			o := startLyingBroker(t, false)
			o.showRevoked()
			stdout, stderr, code := o.user("alice").Run(strings.Fields(strings.Replace(line, "ID", o.id, 1))...)
			if (code != 0) != strings.Contains(line, " --wait") || !regexp.MustCompile(want).MatchString(stdout+stderr) {
				t.Errorf("exit %d\n%s%s", code, stdout, stderr)
			}
		})
	}
}

func TestShowAndRevokeCommandsRejectForgedHostReports(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartGrant, func(t *testing.T, told *brokertest.HostStory) bool {
		o := startHostileBroker(t, func(*deployment) ed25519.PrivateKey { return told.BrokerKey })
		bob := clitest.NewUser(t, t.TempDir())
		bob.Env["PIM_SSH_BROKER"] = o.chain.Current().Brokers["b1"].Address
		bob.Env["SSH_AUTH_SOCK"] = startSSHAgent(t, told.PrivateKeys["bob"])
		o.chain = told.Chain
		o.ca = told.CA
		o.hosts = []statement.Proof{told.Enrolment}
		o.activity = []statement.Proof{told.Report, told.End}
		o.filed = []statement.Proof{told.Dossier.Request}
		o.decided[told.Dossier.Request.Hash()] = told.Dossier
		o.showRevoked()
		o.join(bob, "bob")
		id := string(told.Dossier.Stem().Grant())
		card, warnings, code := bob.Run("show", id)
		revoked, _, _ := bob.Run("revoke", id, "--no-wait", "--json")
		isShown := strings.Contains(card, "/bin/")
		if code != 0 || isShown != strings.Contains(card, "by every host") || isShown == strings.Contains(card, "not yet confirmed") ||
			isShown != strings.Contains(revoked, `"state":"confirmed"`) || isShown == strings.Contains(revoked, `"confirmed":0`) {
			t.Errorf("exit %d\n%s%s%s", code, card, warnings, revoked)
		}
		return isShown
	})
}

// A broker that inflates the number of hosts can make show skip their reports, but cannot make the end look confirmed.
func TestGrantsEndIsShownAsUnverifiedIfItHasTooManyHostsToCheck(t *testing.T) {
	const unconfirmed = "not yet confirmed by db2"
	for name, c := range map[string]struct {
		byLabel    bool
		line, want string
	}{
		"by label":       {true, "show ID", `warning the end is unverified: .* 9000 of 9000 .* may run until 20.* --verify-hosts`},
		"with the flag":  {true, "show ID --verify-hosts", unconfirmed},
		"in JSON":        {true, "show ID --json", `"state":"unconfirmed",.*"hosts":2,"confirmed":1,`},
		"on named hosts": {false, "show ID", unconfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := startLyingBroker(t, c.byLabel)
			o.showRevoked()
			o.earlyEnd.Hosts = 9000
			o.earlyEnd.Confirmed = 9000
			stdout, stderr, code := o.user("alice").Run(strings.Fields(strings.Replace(c.line, "ID", o.id, 1))...)
			text := strings.Join(strings.Fields(stdout), " ")
			if code != 0 || !regexp.MustCompile(c.want).MatchString(text) || strings.Contains(text, "by every") {
				t.Errorf("exit %d\n%s%s", code, stdout, stderr)
			}
		})
	}
}
