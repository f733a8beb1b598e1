package broker_test

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// attacker has every broker key, the whole audit log, and every message that a user ever signed.
type attacker struct {
	*deployment
	request statement.Proof // alice's request for db-admin on db1 and db2, for 30 minutes; each case adds its own decisions
	yes     statement.Proof // bob's approval of it
}

func TestForgedGrantProofsAreRefused(t *testing.T) {
	cases := map[string]struct {
		forge func(a attacker) broker.Dossier
		kind  broker.Kind
		why   string
	}{
		"an invented grant: a request and no approval": {
			func(a attacker) broker.Dossier { return a.dossier(a.request) }, broker.Denied, "approvals still needed: 1"},
		"an invented grant: nothing at all": {
			func(attacker) broker.Dossier { return broker.Dossier{} }, broker.Invalid, "payload"},
		"an invented request: alice's name, mallory's key": {
			func(a attacker) broker.Dossier {
				p := a.sign(a.deployment.draftRequest("alice", "db-admin", "db1"), key("mallory"))
				return a.dossier(p, a.signApproval("bob", p))
			}, broker.Denied, "does not belong to them"},
		"a request of somebody who is not eligible": {
			func(a attacker) broker.Dossier {
				p := a.signRequest("mallory", "db-admin", "db1")
				return a.dossier(p, a.signApproval("bob", p))
			}, broker.Missing, "not eligible"},
		"a request for a role that does not exist": {
			func(a attacker) broker.Dossier {
				p := a.signRequest("alice", "db-owner", "db1")
				return a.dossier(p, a.signApproval("bob", p))
			}, broker.Missing, "no such role"},
		"a request changed after approval": {
			func(a attacker) broker.Dossier {
				wider := a.signEditedRequest(key("alice"), a.deployment.draftRequest("alice", "db-admin", "db1"),
					func(r *statement.Request) { r.Duration = 7200 })
				return a.dossier(wider, a.yes)
			}, broker.Denied, "the decision by bob is for"},
		"a request whose bytes were changed": {
			func(a attacker) broker.Dossier {
				p := a.request
				p.Payload = []byte(strings.Replace(string(p.Payload), `"duration":1800`, `"duration":1801`, 1))
				return a.dossier(p, a.yes)
			}, broker.Invalid, "signature"},
		"a forged approval: bob's name, mallory's key": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.sign(a.draftDecision("bob", statement.Approve, a.request),
					key("mallory")))
			}, broker.Denied, "does not belong to them"},
		"a forged approval: bob's name, alice's key": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.sign(a.draftDecision("bob", statement.Approve, a.request), key("alice")))
			}, broker.Denied, "does not belong to them"},
		"a forged approval: bob's signature under other bytes": {
			func(a attacker) broker.Dossier {
				p := a.yes
				p.Payload = []byte(strings.Replace(string(p.Payload), `"person":"bob"`, `"person":"gwen"`, 1))
				return a.dossier(a.request, p)
			}, broker.Invalid, "signature"},
		"a denial turned into an approval": {
			func(a attacker) broker.Dossier {
				p := a.signDenial("bob", a.request)
				p.Payload = []byte(strings.Replace(string(p.Payload), `"verdict":"deny"`, `"verdict":"approve"`, 1))
				return a.dossier(a.request, p)
			}, broker.Invalid, "signature"},
		"an approval of another request": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.signApproval("bob", a.signRequest("alice", "db-admin", "db1")))
			}, broker.Denied, "the decision by bob is for"},
		"an unknown approver": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.sign(a.draftDecision("nobody", statement.Approve, a.request),
					key("nobody")))
			}, broker.Denied, "does not belong to them"},
		"a known person who is no approver": {
			func(a attacker) broker.Dossier { return a.dossier(a.request, a.signApproval("mallory", a.request)) },
			broker.Denied, "not an approver"},
		"a steward, who is no approver": {
			func(a attacker) broker.Dossier { return a.dossier(a.request, a.signApproval("dave", a.request)) },
			broker.Denied, "not an approver"},
		"the asker as approver": {
			func(a attacker) broker.Dossier {
				p := a.signRequest("bob", "root", "db1")
				return a.dossier(p, a.signApproval("bob", p), a.signApproval("carol", p))
			}, broker.Denied, "your own request"},
		"the asker as approver with a second key": {
			func(a attacker) broker.Dossier {
				p := a.signRequest("bob", "root", "db1")
				return a.dossier(p, a.sign(a.draftDecision("bob", statement.Approve, p), key("bob 2")),
					a.signApproval("carol", p))
			}, broker.Denied, "your own request"},
		"one person with two keys": {
			func(a attacker) broker.Dossier {
				p := a.signRequest("alice", "root", "db1")
				return a.dossier(p, a.signApproval("bob", p),
					a.sign(a.draftDecision("bob", statement.Approve, p), key("bob 2")))
			}, broker.Denied, "more than once"},
		"one approval twice": {
			func(a attacker) broker.Dossier {
				p := a.signRequest("alice", "root", "db1")
				yes := a.signApproval("bob", p)
				return a.dossier(p, yes, yes)
			}, broker.Denied, "more than once"},
		"wider hosts than were asked": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.signEditedDecision(key("bob"),
					a.draftDecision("bob", statement.Approve, a.request), func(d *statement.Decision) {
						d.Hosts = []statement.HostName{"db1", "db3"}
					}))
			}, broker.Invalid, "does not name"},
		"a longer window than was asked": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.signEditedDecision(key("bob"),
					a.draftDecision("bob", statement.Approve, a.request), func(d *statement.Decision) {
						d.Duration = 1801
					}))
			}, broker.Invalid, "were requested"},
		"an approval made after the request expired": {
			func(a attacker) broker.Dossier {
				a.now += 3601
				return a.dossier(a.request, a.signApproval("bob", a.request))
			}, broker.Expired, "after it expired"},
		"approvals that leave no host": {
			func(a attacker) broker.Dossier {
				p := a.signRequest("alice", "root", "db1", "db2")
				only := func(person statement.Person, host statement.HostName) statement.Proof {
					return a.signEditedDecision(key(string(person)), a.draftDecision(person, statement.Approve, p),
						func(d *statement.Decision) { d.Hosts = []statement.HostName{host} })
				}
				return a.dossier(p, only("bob", "db1"), only("carol", "db2"))
			}, broker.Denied, "no host"},
		"a denial beside a full quorum": {
			func(a attacker) broker.Dossier { return a.dossier(a.request, a.yes, a.signDenial("carol", a.request)) },
			broker.Denied, "carol denied"},
		"a denial before the approval": {
			func(a attacker) broker.Dossier { return a.dossier(a.request, a.signDenial("carol", a.request), a.yes) },
			broker.Denied, "carol denied"},
		"a revoked grant shown again": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Ended = &broker.Ended{How: broker.EndedByRevoke, At: a.now}
				return d
			}, broker.Denied, "ended by revoke"},
		"a returned grant shown again": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Ended = &broker.Ended{How: broker.EndedByReturn, At: a.now}
				return d
			}, broker.Denied, "ended by return"},
		"an end of an unknown kind": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Ended = &broker.Ended{}
				return d
			}, broker.Denied, "ended by"},
		"a certificate statement by another person": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Certificates = []statement.Proof{a.signCertificate("mallory", a.request, "mallory laptop")}
				return d
			}, broker.Denied, "mallory requested a certificate"},
		"a certificate statement in alice's name by another": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Certificates = []statement.Proof{a.sign(statement.Certificate{
					Head: a.head(statement.KindCertificate, "alice"), Grant: string(d.Stem().Grant()),
					Key: publicKeyOf("mallory laptop"),
				}, key("mallory"))}
				return d
			}, broker.Denied, "does not belong to them"},
		"a certificate statement for another grant": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Certificates = []statement.Proof{a.signCertificate("alice", a.yes, "alice desk")}
				return d
			}, broker.Denied, "not for"},
		"a certificate statement made after the window": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				a.now += 1800
				d.Certificates = []statement.Proof{a.signCertificate("alice", a.request, "alice desk")}
				return d
			}, broker.Expired, "expired at"},
		"a certificate for the key of another person": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Certificates = []statement.Proof{a.signCertificate("alice", a.request, "mallory")}
				return d
			}, broker.Denied, "belongs to mallory"},
		"a request that names the key of another person": {
			func(a attacker) broker.Dossier {
				p := a.signEditedRequest(key("alice"), a.deployment.draftRequest("alice", "db-admin", "db1"),
					func(r *statement.Request) { r.Keys = []statement.Key{publicKeyOf("mallory")} })
				return a.dossier(p, a.signApproval("bob", p))
			}, broker.Denied, "belongs to mallory"},
		"an approval where the request belongs": {
			func(a attacker) broker.Dossier { return a.dossier(a.yes, a.yes) }, broker.Invalid, "a different kind"},
		"a request where an approval belongs": {
			func(a attacker) broker.Dossier { return a.dossier(a.request, a.request) }, broker.Invalid, "a different kind"},
		"an approval where a certificate statement belongs": {
			func(a attacker) broker.Dossier {
				d := a.dossier(a.request, a.yes)
				d.Certificates = []statement.Proof{a.yes}
				return d
			}, broker.Invalid, "a different kind"},
		"a request of another deployment": {
			func(a attacker) broker.Dossier {
				p := a.signEditedRequest(key("alice"), a.deployment.draftRequest("alice", "db-admin", "db1"),
					func(r *statement.Request) { r.Deployment = statement.HashOf([]byte("x")) })
				return a.dossier(p, a.signApproval("bob", p))
			}, broker.Denied, "another deployment"},
		"an approval of another deployment": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.signEditedDecision(key("bob"),
					a.draftDecision("bob", statement.Approve, a.request), func(d *statement.Decision) {
						d.Deployment = statement.HashOf([]byte("x"))
					}))
			}, broker.Denied, "another deployment"},
		"a request under a foreign policy": {
			func(a attacker) broker.Dossier {
				p := a.signEditedRequest(key("alice"), a.deployment.draftRequest("alice", "db-admin", "db1"),
					func(r *statement.Request) { r.Policy.Hash = statement.HashOf([]byte("x")) })
				return a.dossier(p, a.signApproval("bob", p))
			}, broker.Denied, "differs from the one known"},
		"a chain that lacks the approver's policy": {
			func(a attacker) broker.Dossier {
				return a.dossier(a.request, a.signEditedDecision(key("bob"),
					a.draftDecision("bob", statement.Approve, a.request), func(d *statement.Decision) {
						d.Policy.Revision = 2
					}))
			}, broker.Unavailable, "the newest revision known here"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			a := attacker{deployment: dep, request: dep.signRequest("alice", "db-admin", "db1", "db2")}
			a.yes = a.signApproval("bob", a.request)
			g, err := broker.Prove(dep.Chain, c.forge(a))
			if broker.KindOf(err) != c.kind || !strings.Contains(err.Error(), c.why) {
				t.Errorf("got %v (%s), want %s: %s", err, broker.KindOf(err), c.kind, c.why)
			}
			if g.ID != "" || g.LiveOn(db1, dep.now) == nil {
				t.Errorf("a refused dossier left a grant: %+v", g)
			}
		})
	}
}

func TestGrantIsNotValidOnOtherHostsOrOutsideItsWindow(t *testing.T) {
	cases := map[string]struct {
		host broker.Host
		at   statement.Seconds // after the approval
		kind broker.Kind
		why  string
	}{
		"inside its window on its host":        {db1, 0, "", ""},
		"in the window's last second":          {db1, 1799, "", ""},
		"later window: at its end":             {db1, 1800, broker.Expired, "expired at"},
		"later window: a day later":            {db1, 86400, broker.Expired, "expired at"},
		"a second before it was approved":      {db1, -1, broker.Denied, "starts at"},
		"on a clock more than a minute behind": {db1, -61, broker.Denied, "in the future"},
		"on a clock at 1970": {db1, -statement.Seconds(brokertest.Now()), broker.Denied,
			"in the future"},
		"after the policy expired": {db1, 90 * statement.Day, broker.Denied, "policy expired"},
		"wider hosts: one it does not name": {broker.Host{Name: "web1", Labels: db1.Labels}, 0, broker.Denied,
			"does not cover host"},
		"another host with the same labels": {broker.Host{Name: "db9", Labels: db1.Labels}, 0, broker.Denied,
			"does not cover host"},
		"its host with labels that do not match": {broker.Host{Name: "db1", Labels: map[string]string{"tier": "web"}},
			0, broker.Denied, "does not reach"},
		"its host without labels": {broker.Host{Name: "db1"}, 0, broker.Denied, "does not reach"},
		"a host without a name": {broker.Host{Labels: db1.Labels}, 0, broker.Denied,
			"does not cover host"},
		"its host by a name of the same beginning": {broker.Host{Name: "db", Labels: db1.Labels}, 0, broker.Denied,
			"does not cover host"},
	}
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	g, err := broker.Prove(dep.Chain, dep.dossier(p, dep.signApproval("bob", p)))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			err := g.On(c.host).LiveOn(c.host, dep.now.Add(c.at))
			if broker.KindOf(err) != c.kind || (err != nil && !strings.Contains(err.Error(), c.why)) {
				t.Errorf("got %v (%s), want %q: %s", err, broker.KindOf(err), c.kind, c.why)
			}
		})
	}
}

func TestZeroValuePolicyAndGrantDenyAccess(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	d := dep.dossier(p, dep.signApproval("bob", p))
	if _, err := broker.Prove(policy.Chain{}, d); broker.KindOf(err) != broker.Denied {
		t.Errorf("a chain without policy: %v", err)
	}
	if err := (broker.Grant{}).LiveOn(broker.Host{}, 0); err == nil {
		t.Error("the zero grant is live")
	}
	if err := (broker.Grant{}).LiveOn(db1, dep.now); err == nil {
		t.Error("the zero grant is live on db1")
	}
	if phase := (broker.Grant{}).Phase(dep.now); phase != broker.PhaseLapsed {
		t.Errorf("the zero grant is %s", phase)
	}
	if broker.Kind("").HTTPStatus() != 500 || broker.Kind("").ExitCode() != 1 {
		t.Error("the zero kind is no fault")
	}
}

func TestGrantWindowIsComputedFromSignedRequestAndApprovals(t *testing.T) {
	type yes struct {
		person   statement.Person
		after    statement.Seconds
		duration statement.Seconds
		hosts    []statement.HostName
	}
	cases := map[string]struct {
		role        statement.RoleName
		at          statement.Seconds
		approvals   []yes
		from, until statement.Seconds // after the request's created
		hosts       []statement.HostName
	}{
		"from the approval": {"db-admin", 0, []yes{{"bob", 60, 0, nil}}, 60, 60 + 1800,
			[]statement.HostName{"db1", "db2"}},
		"from the last of two approvals": {"root", 0, []yes{{"bob", 60, 0, nil}, {"carol", 90, 0, nil}}, 90, 90 + 1800,
			[]statement.HostName{"db1", "db2"}},
		"from the earliest full set, whatever comes after": {"db-admin", 0,
			[]yes{{"bob", 60, 0, nil}, {"carol", 90, 0, nil}},
			60, 60 + 1800, []statement.HostName{"db1", "db2"}},
		"from the scheduled start": {"db-admin", 600, []yes{{"bob", 60, 0, nil}}, 600, 600 +
			1800, []statement.HostName{"db1", "db2"}},
		"from an approval after the scheduled start": {"db-admin", 600, []yes{{"bob", 660, 0, nil}}, 660,
			660 + 1800, []statement.HostName{"db1", "db2"}},
		"from the request when the approver's clock is behind": {"db-admin", 0, []yes{{"bob", -30, 0, nil}}, 0, 1800,
			[]statement.HostName{"db1", "db2"}},
		"as short as the shortest narrowing": {"root", 0,
			[]yes{{"bob", 0, 1200, nil}, {"carol", 0, 600, nil}}, 0, 600, []statement.HostName{"db1", "db2"}},
		"on the hosts every approver left": {"root", 0,
			[]yes{{"bob", 0, 0, []statement.HostName{"db2"}}, {"carol", 0, 0, nil}}, 0, 1800,
			[]statement.HostName{"db2"}},
		"narrowed by an approval that does not count": {"db-admin", 0,
			[]yes{{"bob", 0, 0, nil}, {"mallory", 0, 300, []statement.HostName{"db1"}}},
			0, 300, []statement.HostName{"db1"}},
		"from a role that needs nobody": {"web-deploy", 0, nil, 0, 1800, []statement.HostName{"db1", "db2"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			start := dep.now
			p := dep.signEditedRequest(key("alice"), dep.draftRequest("alice", c.role, "db1", "db2"),
				func(r *statement.Request) {
					if c.at != 0 {
						r.At = start.Add(c.at)
					}
				})
			d := dep.dossier(p)
			for _, a := range c.approvals {
				dep.now = start.Add(a.after)
				d.Decisions = append(d.Decisions, dep.signEditedDecision(key(string(a.person)),
					dep.draftDecision(a.person, statement.Approve, p), func(d *statement.Decision) {
						d.Duration = a.duration
						d.Hosts = a.hosts
					}))
			}
			for range 2 {
				g, err := broker.Prove(dep.Chain, d)
				if err != nil {
					t.Fatal(err)
				}
				if g.From != start.Add(c.from) || g.Until != start.Add(c.until) || !slices.Equal(g.Hosts, c.hosts) {
					t.Errorf("window [%s, %s) on %v, want [%s, %s) on %v", g.From, g.Until, g.Hosts, start.Add(c.from),
						start.Add(c.until), c.hosts)
				}
				slices.Reverse(d.Decisions) // the order in which they arrived means nothing
			}
		})
	}
}
