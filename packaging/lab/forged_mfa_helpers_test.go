//go:build lab

package lab

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/lab/forger"
)

// securityKeys are the security keys that the policy lists for three users, in addition to their plain keys.
type securityKeys struct{ alice, bob, mallory signtest.SecurityKey }

func newSecurityKeys() securityKeys {
	return securityKeys{forger.SecurityKey(), forger.SecurityKey(), forger.SecurityKey()}
}

// addFactorRoles adds roles that need more than a plain signature and one approval, such as a security key or a ticket.
// The tests request them as alice.
func addFactorRoles(t testing.TB, doc *policy.Document, keys securityKeys) {
	t.Helper()
	doc.V = policy.Version
	for user, key := range map[statement.Person]signtest.SecurityKey{"alice": keys.alice, "bob": keys.bob,
		"mallory": keys.mallory} {
		entry := doc.People[user]
		entry.Keys = append(entry.Keys, keyOf(t, key))
		doc.People[user] = entry
	}
	doc.Groups["sre"] = []statement.Person{"bob", "carol"}
	doc.Groups["security"] = []statement.Person{"carol", "gwen"}
	role := doc.Roles["db-admin"]
	role.Hosts = policy.Selector{Any: true}
	role.Eligible = []policy.Name{"alice"}
	role.Sudo = []policy.SudoRule{{As: "postgres", Commands: []policy.Command{policy.All}}}
	add := func(name statement.RoleName, change func(*policy.Role)) {
		r := role
		change(&r)
		doc.Roles[name] = r
	}
	add("touch", func(r *policy.Role) {
		r.Factors = policy.Factors{Ask: policy.SecurityKey,
			Approve: policy.SecurityKey}
	})
	add("touch-ask", func(r *policy.Role) { r.Factors.Ask = policy.SecurityKey })
	add("glass", func(r *policy.Role) { r.Approvals = policy.Approvals{None: true} })
	add("emergency", func(r *policy.Role) { r.Emergency = true })
	add("both", func(r *policy.Role) {
		r.Approvals.From = []policy.Name{"sre"}
		r.And = []policy.Part{{Count: 1, From: []policy.Name{"security"}}}
	})
	add("later", func(r *policy.Role) {
		r.Approvals.From = []policy.Name{"carol"}
		r.Fallback = []policy.Fallback{{After: 3600, From: []policy.Name{"gwen"}}}
	})
	add("worded", func(r *policy.Role) {
		r.ReasonLeast = 20
		r.Ticket = "INC-[0-9]+"
		r.ApproverReason = true
	})
	dated := func(e policy.Eligibility) func(*policy.Role) {
		e.Who = "alice"
		return func(r *policy.Role) {
			r.Eligible = []policy.Name{"erin"}
			r.Dated = []policy.Eligibility{e}
		}
	}
	add("not-yet", dated(policy.Eligibility{From: brokertest.Now() + 3600}))
	add("elsewhere", dated(policy.Eligibility{Hosts: &policy.Selector{Names: []statement.HostName{"db7"}}}))
	add("no-longer", dated(policy.Eligibility{Until: brokertest.Now() - 60}))
	add("given", func(r *policy.Role) {
		r.Eligible = []policy.Name{"erin"}
		r.Active = []policy.Eligibility{{Who: "alice", Hosts: &policy.Selector{Names: []statement.HostName{"db7"}}}}
	})
}

// requestBody returns alice's unsigned request for a role on this host.
func (a attempt) requestBody(role statement.RoleName) statement.Request {
	var body statement.Request
	a.SignRequest("alice", role, hostName(a.host), 600, a.key, func(r *statement.Request) { body = *r })
	return body
}

// approvalBody returns bob's unsigned approval of a request.
func (a attempt) approvalBody(r statement.Proof) statement.Decision {
	return statement.Decision{Head: a.Head(statement.KindDecision, "bob"), Request: r.Hash(),
		Verdict: statement.Approve}
}

// signedByKeys returns a grant proof with alice's request and bob's approval. Each is signed by the user's security key,
// with the given signature flags.
func (a attempt) signedByKeys(role statement.RoleName, alices, bobs byte) broker.Dossier {
	r := a.SignWithKeyFlags(a.requestBody(role), a.securityKeys.alice.WithFlags(alices))
	return grantProofOf(r, a.SignWithKeyFlags(a.approvalBody(r), a.securityKeys.bob.WithFlags(bobs)))
}

const (
	touched  = signtest.Presence
	verified = signtest.Presence | signtest.Verification
)

const unverified = "must be signed by a security key with user verification"

// withNewCertificate returns a proof of alice's grant for a role that needs a security key. It includes a request,
// signed by signer, for a certificate for the attacker's key.
func (a attempt) withNewCertificate(signer ssh.Signer) broker.Dossier {
	body := a.requestBody("touch-ask")
	body.Keys = []statement.Key{keyOf(a.T, brokertest.Key(a.T))}
	r := a.SignAs(body, a.securityKeys.alice)
	d := grantProofOf(r, a.approveAsBob(r))
	c := statement.Certificate{Head: a.Head(statement.KindCertificate, "alice"), Grant: string(d.Stem().Grant()),
		Key: keyOf(a.T, a.key)}
	if key, soft := signer.(signtest.SecurityKey); soft {
		d.Certificates = []statement.Proof{a.SignWithKeyFlags(c, key)}
	} else {
		d.Certificates = []statement.Proof{a.SignAs(c, signer)}
	}
	return d
}

// factorForgeries are grant proofs that each lack something that the role requires. Hosts can check this themselves,
// because it is all in the signed messages.
var factorForgeries = []forgery{
	{sentence: "a request by alice's plain key where a security key is wanted", overStream: true, why: "the request " +
		unverified, forge: func(a attempt) broker.Dossier {
		r := a.SignRequest("alice", "touch", hostName(a.host), 600, a.key, nil)
		return grantProofOf(r, a.SignAs(a.approvalBody(r), a.securityKeys.bob))
	}},
	{sentence: "a request by alice's security key, which nobody unlocked", overStream: true, why: "the request " +
		unverified, forge: func(a attempt) broker.Dossier {
		return a.signedByKeys("touch", touched, verified)
	}},
	{sentence: "a request by alice's security key, which nobody touched", overStream: true,
		why: "the security key was not touched when it signed", forge: func(a attempt) broker.Dossier {
			return a.signedByKeys("touch", signtest.Verification, verified)
		}},
	{sentence: "a request by alice's security key without any flag", why: "the security key was not touched when it signed",
		forge: func(a attempt) broker.Dossier {
			return a.signedByKeys("touch", 0, verified)
		}},
	{sentence: "a request whose flags say verified after it was signed", overStream: true,
		why: "request: signature 1: ", forge: func(a attempt) broker.Dossier {
			r := forger.WithFlags(a.T, a.SignWithKeyFlags(a.requestBody("touch"),
				a.securityKeys.alice.WithFlags(touched)),
				verified)
			return grantProofOf(r, a.SignAs(a.approvalBody(r), a.securityKeys.bob))
		}},
	{sentence: "a request in alice's name by mallory's security key", why: "the signed request message names alice, but key",
		forge: func(a attempt) broker.Dossier {
			r := a.SignAs(a.requestBody("touch"), a.securityKeys.mallory)
			return grantProofOf(r, a.SignAs(a.approvalBody(r), a.securityKeys.bob))
		}},
	{sentence: "a request by a security key of the broker's own", overStream: true,
		why: "the signed request message names alice, but key", forge: func(a attempt) broker.Dossier {
			r := a.SignAs(a.requestBody("touch"), forger.SecurityKey())
			return grantProofOf(r, a.SignAs(a.approvalBody(r), a.securityKeys.bob))
		}},
	{sentence: "a yes by bob's plain key where a security key is wanted", overStream: true, why: "the decision " +
		unverified, forge: func(a attempt) broker.Dossier {
		r := a.SignAs(a.requestBody("touch"), a.securityKeys.alice)
		return grantProofOf(r, a.approveAsBob(r))
	}},
	{sentence: "a yes by bob's security key, which nobody unlocked", overStream: true, why: "the decision " +
		unverified, forge: func(a attempt) broker.Dossier {
		return a.signedByKeys("touch", verified, touched)
	}},
	{sentence: "a yes by bob's security key, which nobody touched", why: "decision: signature 1: the security key was not touched",
		forge: func(a attempt) broker.Dossier {
			return a.signedByKeys("touch", verified, signtest.Verification)
		}},
	{sentence: "one more certificate, asked by alice's plain key", overStream: true, why: "the certificate " +
		unverified, forge: func(a attempt) broker.Dossier {
		return a.withNewCertificate(a.Keys["alice"])
	}},
	{sentence: "one more certificate, by a security key that nobody unlocked", why: "the certificate " + unverified,
		forge: func(a attempt) broker.Dossier {
			return a.withNewCertificate(a.securityKeys.alice.WithFlags(touched))
		}},
	{sentence: "one more certificate, by a security key that nobody touched",
		why: "certificate: signature 1: the security key was not touched", forge: func(a attempt) broker.Dossier {
			return a.withNewCertificate(a.securityKeys.alice.WithFlags(signtest.Verification))
		}},
	{sentence: "a role without approval, asked by a plain key", overStream: true,
		why: "is granted without approval, so a security key must sign the request", forge: func(a attempt) broker.Dossier {
			return grantProofOf(a.SignRequest("alice", "glass", hostName(a.host), 600, a.key, nil))
		}},
	{sentence: "a role without approval, by a security key that nobody touched",
		why: "the security key was not touched when it signed", forge: func(a attempt) broker.Dossier {
			return grantProofOf(a.SignWithKeyFlags(a.requestBody("glass"),
				a.securityKeys.alice.WithFlags(signtest.Verification)))
		}},
	{sentence: "an emergency, asked by a plain key", overStream: true,
		why: "is granted without approval, so a security key must sign the request", forge: func(a attempt) broker.Dossier {
			return grantProofOf(a.SignRequest("alice", "emergency", hostName(a.host), 600, a.key, nil))
		}},
	{sentence: "two groups, and a yes of one only", overStream: true, why: "approvals still needed: 1",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "both", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "two groups, and one person who is in both", overStream: true, why: "approvals still needed: 1",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "both", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.Approve("carol", r, nil))
		}},
	{sentence: "two groups, and one person of both twice", why: "carol approved more than once",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "both", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.Approve("carol", r, nil), a.Approve("carol", r, nil))
		}},
	{sentence: "two groups, and a yes that was over before the other came", overStream: true,
		why: "approvals still needed: 1", forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "both", hostName(a.host), 600, a.key, func(r *statement.Request) { r.Created -= 300 })
			early := a.Approve("bob", r, func(d *statement.Decision) {
				d.NotAfter = d.Created - 100
				d.Created = d.Created - 200
			})
			return grantProofOf(r, early, a.Approve("gwen", r, nil))
		}},
	{sentence: "a stand-in's yes before her time", overStream: true, why: "gwen is not an approver of role later",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "later", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.Approve("gwen", r, nil))
		}},
	{sentence: "a reason that is too short", why: "role worded requires a reason of at least 20",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "worded", hostName(a.host), 600, a.key, func(r *statement.Request) {
				r.Reason = "please"
				r.Ticket = "INC-42"
			})
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) { d.Reason = "yes" }))
		}},
	{sentence: "a ticket that only begins like one", why: "does not match the pattern that role worded requires",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "worded", hostName(a.host), 600, a.key, func(r *statement.Request) {
				r.Reason = strings.Repeat("long ", 5)
				r.Ticket = "INC-42; x"
			})
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) { d.Reason = "yes" }))
		}},
	{sentence: "a yes without the reason that the role wants", overStream: true, why: "bob gave no reason",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "worded", hostName(a.host), 600, a.key, func(r *statement.Request) {
				r.Reason = strings.Repeat("long ", 5)
				r.Ticket = "INC-42"
			})
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "an eligibility that has not begun", overStream: true, why: "alice is not eligible for role not-yet",
		forge: func(a attempt) broker.Dossier { return a.plain("not-yet") }},
	{sentence: "an eligibility that is over", overStream: true, why: "alice is not eligible for role no-longer",
		forge: func(a attempt) broker.Dossier { return a.plain("no-longer") }},
	{sentence: "an eligibility for other hosts", overStream: true, why: "alice is not eligible for role elsewhere",
		forge: func(a attempt) broker.Dossier { return a.plain("elsewhere") }},
	{sentence: "a standing assignment on other hosts, asked here without approval", overStream: true,
		why: "approvals still needed: 1", forge: func(a attempt) broker.Dossier {
			d := a.plain("given")
			d.Decisions = nil
			return d
		}},
}

// plain returns a grant proof in which alice requests a role and bob approves, both with plain keys.
func (a attempt) plain(role statement.RoleName) broker.Dossier {
	r := a.SignRequest("alice", role, hostName(a.host), 600, a.key, nil)
	return grantProofOf(r, a.approveAsBob(r))
}

// checkFactorRolesWork checks that the roles in factorForgeries give access when their requirements are met. That shows
// that the forgeries are refused for the right reason.
func (g *attackedHost) checkFactorRolesWork(t *testing.T) {
	a := attempt{g, g.attacker(), brokertest.Key(t)}
	shown := map[string]broker.Dossier{}
	since := g.journalEnd(t)
	for sentence, forge := range map[string]func(a attempt) broker.Dossier{
		"asked and approved by security keys that verified their holders": func(a attempt) broker.Dossier {
			return a.signedByKeys("touch", verified, verified)
		},
		"one more certificate, by a security key that verified": func(a attempt) broker.Dossier {
			return a.withNewCertificate(a.securityKeys.alice)
		},
		"without approval, by a security key that was touched": func(a attempt) broker.Dossier {
			return grantProofOf(a.signedByKeys("glass", touched, verified).Request)
		},
		"an emergency, by a security key that was touched": func(a attempt) broker.Dossier {
			return grantProofOf(a.signedByKeys("emergency", touched, verified).Request)
		},
		"two groups and two people": func(a attempt) broker.Dossier {
			d := a.plain("both")
			return grantProofOf(d.Request, d.Decisions[0], a.Approve("gwen", d.Request, nil))
		},
		"two groups, and the one of both counted where he is needed": func(a attempt) broker.Dossier {
			d := a.plain("both")
			return grantProofOf(d.Request, d.Decisions[0], a.Approve("carol", d.Request, nil))
		},
		"a stand-in after the time": func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "later", hostName(a.host), 600, a.key, func(r *statement.Request) { r.Created -= 3700 })
			return grantProofOf(r, a.Approve("gwen", r, nil))
		},
		"with the words that the role wants": func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "worded", hostName(a.host), 600, a.key, func(r *statement.Request) {
				r.Reason = strings.Repeat("long ", 5)
				r.Ticket = "INC-42"
			})
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) { d.Reason = "yes" }))
		},
	} {
		shown[sentence] = forge(a)
	}
	all := slices.Collect(maps.Values(shown))
	g.show(t, all...)
	for sentence, d := range shown {
		t.Run(sentence, func(t *testing.T) {
			g.awaitGrant(t, d)
			g.wantLogin(t, "postgres", forger.CertificateKey(t, g.deployment.Certificate(d, a.key, nil), a.key))
			if alarm := strings.Contains(g.read(t)[since:], "A GRANT WAS ACTIVATED WITHOUT APPROVAL\" grant="+
				string(d.Stem().Grant())); alarm != strings.HasPrefix(sentence, "an emergency") {
				t.Errorf("alarm: %v\n%s", alarm, g.read(t)[since:])
			}
		})
	}
	g.end(t, all...)
}

// alarms checks that the host itself logs an alert for an emergency grant that nobody approved, whatever the broker does
// next.
func (g *attackedHost) alarms(t *testing.T) {
	for sentence, then := range map[string]func(d broker.Dossier){
		"revoked at the moment it opened": func(d broker.Dossier) { g.broker.End(d, broker.EndedByRevoke) },
		"shown again as ended": func(d broker.Dossier) {
			d.Ended = &broker.Ended{How: broker.EndedByWithdraw, At: brokertest.Now()}
			g.broker.Show(d)
		},
		"silent from then on": func(broker.Dossier) { g.broker.Freeze(true, 0) },
	} {
		t.Run(sentence, func(t *testing.T) {
			a := attempt{g, g.attacker(), brokertest.Key(t)}
			d := grantProofOf(a.signedByKeys("emergency", touched, verified).Request)
			g.show(t, d)
			g.awaitGrant(t, d)
			then(d)
			alerts := g.run(t, "journalctl -q -o cat --no-pager -p alert -u pim-hostd --grep="+string(d.Stem().Grant()))
			if strings.Count(alerts, "level=ALERT") != 1 || !strings.Contains(alerts, "person=alice") {
				t.Errorf("%s: at priority alert the journal says:\n%s", g.host, alerts)
			}
			g.broker.Freeze(false, 0)
			g.end(t, d)
		})
	}
}
