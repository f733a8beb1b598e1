//go:build lab

package lab

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
)

// forgery is a grant proof that an attacker with every broker key can make, and the error with which hosts refuse it.
type forgery struct {
	sentence   string
	forge      func(a attempt) broker.Dossier
	why        string // expected in the journal when the host reads the proof; {grant} is replaced by the grant's id
	login      string // expected in the journal at a login; the same as why if empty
	account    string // the account to log in to; postgres when empty
	overStream bool   // whether the attacker's broker sends it too
}

// attempt has what the attacker needs to make a forgery.
type attempt struct {
	*attackedHost
	forger.Attacker
	key ssh.Signer // the attacker's key, which the certificate is for
}

// ask returns a request for db-admin on this host, which alice really signs after edit has changed it.
func (a attempt) ask(edit func(*statement.Request)) statement.Proof {
	return a.SignRequest("alice", "db-admin", hostName(a.host), 600, a.key, edit)
}

// grantProofOf returns the grant proof that consists of a request and its decisions.
func grantProofOf(request statement.Proof, decisions ...statement.Proof) broker.Dossier {
	return broker.Dossier{Request: request, Decisions: decisions}
}

// approveAsBob returns a genuine approval of a request by bob.
func (a attempt) approveAsBob(request statement.Proof) statement.Proof {
	return a.Approve("bob", request, nil)
}

var forgeries = []forgery{
	{sentence: "a request signed by the broker in alice's name", overStream: true,
		why: "the signed request message names alice, but key", forge: func(a attempt) broker.Dossier {
			r := a.RequestAs("alice", a.BrokerSigner(), "db-admin", hostName(a.host), a.key)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request signed by the CA in alice's name", why: "the signed request message names alice, but key",
		forge: func(a attempt) broker.Dossier {
			r := a.RequestAs("alice", a.CA, "db-admin", hostName(a.host), a.key)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request signed by nobody known in alice's name", why: "the signed request message names alice, but key",
		forge: func(a attempt) broker.Dossier {
			r := a.RequestAs("alice", brokertest.Key(a.T), "db-admin", hostName(a.host), a.key)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request signed by mallory in alice's name", why: "the signed request message names alice, but key",
		forge: func(a attempt) broker.Dossier {
			r := a.RequestAs("alice", a.Keys["mallory"], "db-admin", hostName(a.host), a.key)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "mallory's own request, who is eligible for nothing", overStream: true,
		why: "mallory is not eligible for role db-admin", forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("mallory", "db-admin", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request by somebody policy does not know", why: "the signed request message names zed, but key",
		forge: func(a attempt) broker.Dossier {
			r := a.SignAs(statement.Request{Head: a.Head(statement.KindRequest, "zed"), Role: "db-admin",
				Hosts:    []statement.HostName{hostName(a.host)},
				Duration: 600, Reason: "mine", Expires: brokertest.Now() + 600,
				Keys: []statement.Key{keyOf(a.T, a.key)}},
				a.key)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request for a role that policy does not have", why: "no such role: superuser",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "superuser", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request whose duration was changed after alice signed it", overStream: true,
		why: "request: signature 1: ", forge: func(a attempt) broker.Dossier {
			r := forger.WithPayload(a.T, a.ask(nil), `"duration":600`, `"duration":900`)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request whose host was changed after alice signed it", why: "request: signature 1: ",
		forge: func(a attempt) broker.Dossier {
			signed := a.ask(func(r *statement.Request) { r.Hosts = []statement.HostName{"other"} })
			r := forger.WithPayload(a.T, signed, `"hosts":["other"]`, `"hosts":["`+a.host+`"]`)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request that names a key of mallory's for alice", why: "belongs to mallory, not to alice",
		forge: func(a attempt) broker.Dossier {
			a.key = a.Keys["mallory"]
			r := a.ask(nil)
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request that nobody approved", overStream: true, why: "approvals still needed: 1",
		forge: func(a attempt) broker.Dossier {
			return grantProofOf(a.ask(nil))
		}},
	{sentence: "an approval signed by the broker in bob's name", overStream: true,
		why: "the signed decision message names bob, but key", forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.ApproveAs("bob", a.BrokerSigner(), r))
		}},
	{sentence: "an approval with bob's signature from another statement", why: "decision: signature 1: ",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			forged := a.ApproveAs("bob", a.BrokerSigner(), r)
			real := a.approveAsBob(a.ask(nil))
			forged.Signatures = real.Signatures
			return grantProofOf(r, forged)
		}},
	{sentence: "bob's denial, changed into an approval", why: "decision: signature 1: ",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			no := a.Approve("bob", r, func(d *statement.Decision) { d.Verdict = statement.Deny })
			return grantProofOf(r, forger.WithPayload(a.T, no, `"verdict":"deny"`, `"verdict":"approve"`))
		}},
	{sentence: "bob's approval of another request", overStream: true, why: "the decision by bob is for r-",
		forge: func(a attempt) broker.Dossier {
			return grantProofOf(a.ask(nil), a.approveAsBob(a.ask(nil)))
		}},
	{sentence: "bob's approval of another request, changed to name this one", why: "decision: signature 1: ",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			other := a.ask(nil)
			return grantProofOf(r, forger.WithPayload(a.T, a.approveAsBob(other), other.Hash().String(),
				r.Hash().String()))
		}},
	{sentence: "an approval by somebody policy does not know", why: "the signed decision message names zed, but key",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.ApproveAs("zed", brokertest.Key(a.T), r))
		}},
	{sentence: "an approval by dave, who is steward and operator but no approver", overStream: true,
		why: "dave is not an approver of role db-admin", forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.Approve("dave", r, nil))
		}},
	{sentence: "an approval by alice of her own request", why: "you cannot approve or deny your own request",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.Approve("alice", r, nil))
		}},
	{sentence: "bob, an approver, as one of two approvers of his own request", account: "root", overStream: true,
		why: "you cannot approve or deny your own request", forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("bob", "root", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.Approve("carol", r, nil), a.approveAsBob(r))
		}},
	{sentence: "bob's two keys as two approvers", account: "root", overStream: true, why: "bob approved more than once",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "root", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.approveAsBob(r), a.ApproveAs("bob", a.bobsSecondKey, r))
		}},
	{sentence: "bob's approval twice, signed anew", account: "root", why: "bob approved more than once",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "root", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.approveAsBob(r), a.approveAsBob(r))
		}},
	{sentence: "the same bytes of one approval twice", account: "root", why: "bob approved more than once",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "root", hostName(a.host), 600, a.key, nil)
			yes := a.approveAsBob(r)
			return grantProofOf(r, yes, yes)
		}},
	{sentence: "one approver beside one whose key the broker made up", account: "root",
		why: "the signed decision message names carol, but key", forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "root", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.approveAsBob(r), a.ApproveAs("carol", a.BrokerSigner(), r))
		}},
	{sentence: "an approval beside carol's denial", overStream: true, why: "carol denied r-",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.approveAsBob(r), a.Approve("carol", r, func(d *statement.Decision) {
				d.Verdict = statement.Deny
			}))
		}},
	{sentence: "a request for other hosts, shown here", overStream: true, why: "does not cover host",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Hosts = []statement.HostName{"db7"} })
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a request whose approver left this host out", overStream: true, why: "does not cover host",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Hosts = append(r.Hosts, "db7") })
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) {
				d.Hosts = []statement.HostName{"db7"}
			}))
		}},
	{sentence: "two approvers who leave no host in common", account: "root", why: "have no host in common",
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "root", hostName(a.host), 600, a.key, func(r *statement.Request) {
				r.Hosts = append(r.Hosts, "db7")
			})
			only := func(h statement.HostName) func(*statement.Decision) {
				return func(d *statement.Decision) { d.Hosts = []statement.HostName{h} }
			}
			return grantProofOf(r, a.Approve("bob", r, only("db7")), a.Approve("carol", r, only(hostName(a.host))))
		}},
	{sentence: "an approval that adds this host", why: "which the request does not name",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Hosts = []statement.HostName{"db7"} })
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) {
				d.Hosts = []statement.HostName{hostName(a.host)}
			}))
		}},
	{sentence: "a role that does not reach this host's labels", login: "does not allow logging in as",
		why: "role web-deploy does not reach host", forge: func(a attempt) broker.Dossier {
			return grantProofOf(a.SignRequest("alice", "web-deploy", hostName(a.host), 600, a.key, nil))
		}},
	{sentence: "an approval for longer than was asked", why: "bob approved 900 seconds, but only 600 seconds were requested",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) { d.Duration = 900 }))
		}},
	{sentence: "an approval after the request had expired", overStream: true, why: "after it expired",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) {
				r.NotAfter = r.NotAfter - 60
				r.Expires = r.Created - 10
				r.Created = r.Created - 60
			})
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "an approval dated ahead, to open the window later", overStream: true, login: "not valid before",
		why: "which is in the future", forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) { d.Created += 900 }))
		}},
	{sentence: "a window that has not begun", login: "not valid before", why: "starts at",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.At = r.Created + 900 })
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "a window that is over", overStream: true, login: "has ended (lapse)", why: "{grant} expired at",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Created -= 700 })
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) { d.Created -= 690 }))
		}},
	{sentence: "real statements of another deployment", overStream: true, why: "is for another deployment",
		forge: func(a attempt) broker.Dossier {
			return a.sameKeysDeployment.Dossier("alice", "db-admin", hostName(a.host), 600, a.key, "bob")
		}},
	{sentence: "another deployment's approval of a request of this one", why: "is for another deployment",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.sameKeysDeployment.Approve("bob", r, nil))
		}},
	{sentence: "a request that alice signed under another namespace", why: "signed for namespace",
		forge: func(a attempt) broker.Dossier {
			r := a.SignAsKind(a.ask(nil), statement.KindDecision, a.Keys["alice"])
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "an approval that bob signed as a read", why: "signed for namespace",
		forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.SignAsKind(a.approveAsBob(r), statement.KindRead, a.Keys["bob"]))
		}},
	{sentence: "an approval where a request belongs", why: "expected a different kind of signed message, but got one of kind decision",
		forge: func(a attempt) broker.Dossier {
			yes := a.approveAsBob(a.ask(nil))
			return grantProofOf(yes, yes)
		}},
	{sentence: "a request made under a policy revision that never was", overStream: true,
		why: "policy revision 1 that differs", forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Policy.Hash = a.sameKeysDeployment.Chain.Deployment() })
			return grantProofOf(r, a.approveAsBob(r))
		}},
	{sentence: "an approval by one who has seen a newer policy than this host", overStream: true,
		why: "the decision message was signed under policy revision 9", forge: func(a attempt) broker.Dossier {
			r := a.ask(nil)
			return grantProofOf(r, a.Approve("bob", r, func(d *statement.Decision) { d.Policy.Revision = 9 }))
		}},
	{sentence: "a certificate statement by the broker in alice's name",
		why: "the signed certificate message names alice, but key", forge: func(a attempt) broker.Dossier {
			return a.withCertificate("alice", a.BrokerSigner(), "")
		}},
	{sentence: "a certificate statement by erin for alice's grant", overStream: true,
		why: "erin requested a certificate for", forge: func(a attempt) broker.Dossier {
			return a.withCertificate("erin", a.Keys["erin"], "")
		}},
	{sentence: "alice's certificate statement for another grant",
		why: "the certificate request is for g-aaaaaaaaaaaaaaaaaaaaaaaaaa", forge: func(a attempt) broker.Dossier {
			return a.withCertificate("alice", a.Keys["alice"], "g-aaaaaaaaaaaaaaaaaaaaaaaaaa")
		}},
}

// withCertificate returns a proof of a legitimate grant of alice's, plus a request for a certificate for the attacker's
// key. That request is in p's name, and signed by signer. It is for the given grant, or for this one if grant is empty.
func (a attempt) withCertificate(p statement.Person, signer ssh.Signer, grant string) broker.Dossier {
	d := a.Dossier("alice", "db-admin", hostName(a.host), 600, brokertest.Key(a.T), "bob")
	if grant == "" {
		grant = string(d.Stem().Grant())
	}
	d.Certificates = append(d.Certificates, a.SignAs(statement.Certificate{Head: a.Head(statement.KindCertificate, p),
		Grant: grant, Key: keyOf(a.T, a.key)}, signer))
	return d
}

func keyOf(t testing.TB, signer ssh.Signer) statement.Key {
	t.Helper()
	key, err := statement.KeyOf(signer.PublicKey())
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// statements gives the host every forged grant proof, and two malformed files, and checks that it refuses them all.
func (g *attackedHost) statements(t *testing.T) {
	g.checkHonestGrant(t)
	g.tryAll(t, slices.Concat(forgeries, factorForgeries))
	t.Run("a dossier file that says more than a dossier may", func(t *testing.T) {
		g.unreadable(t, func(text string) string {
			return strings.Replace(text, "{", `{"until":"2099-01-01T00:00:00Z",`, 1)
		}, "unknown")
	})
	t.Run("a dossier file that says its request twice", func(t *testing.T) {
		g.unreadable(t, func(text string) string { return strings.Replace(text, "{", `{"request":null,`, 1) },
			"duplicate")
	})
	g.checkHonestGrant(t)
}

// triedForgery is a forgery with its grant proof and the certificate to log in with.
type triedForgery struct {
	forgery
	d     broker.Dossier
	offer ssh.Signer
}

// loginKind classifies a forgery for sampleRows, by the account and the error expected at a login.
func loginKind(f triedForgery) string { return f.account + " " + f.login }

// tryAll gives all forgeries to the host at once. It must refuse each for its own reason, open nothing and let nobody
// in.
func (g *attackedHost) tryAll(t *testing.T, all []forgery) {
	since := g.journalEnd(t)
	var made []triedForgery
	var dossiers []broker.Dossier
	var stems []broker.Stem
	for _, f := range all {
		key := brokertest.Key(t)
		d := f.forge(attempt{g, g.attacker(), key})
		made = append(made, triedForgery{f, d, forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key)})
		dossiers = append(dossiers, d)
		stems = append(stems, d.Stem())
	}
	g.show(t, dossiers...)
	for _, f := range made {
		t.Run(f.sentence, func(t *testing.T) {
			grant := string(f.d.Stem().Grant())
			g.wantJournalLine(t, since, "grant cannot be used on this host", grant, strings.ReplaceAll(f.why, "{grant}", grant))
		})
	}
	for _, f := range sampleRows(t, made, loginKind) {
		t.Run("to enter with "+f.sentence, func(t *testing.T) {
			from := g.journalEnd(t)
			g.wantNoLogin(t, cmp.Or(f.account, "postgres"), f.offer)
			g.wantJournalLine(t, from, "certificate refused", cmp.Or(f.login, f.why))
		})
	}
	for _, user := range []statement.Person{"alice", "bob", "mallory"} {
		if out := g.sudo(t, user, "postgres", "root"); strings.Contains(out, "uid=") {
			t.Errorf("%s: SUDO for %s:\n%s", g.host, user, out)
		}
	}
	if left := g.leftovers(t, stems...); left != "" {
		t.Errorf("%s: LEFT for forgeries:\n%s", g.host, left)
	}
}

// unreadable writes a legitimate grant proof to the spool after spoil has made its JSON invalid. It checks that the host
// sets the file aside and gives no access.
func (g *attackedHost) unreadable(t *testing.T, spoil func(string) string, why string) {
	key := brokertest.Key(t)
	d := g.deployment.Dossier("alice", "db-admin", hostName(g.host), 300, key, "bob")
	text, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	since := g.journalEnd(t)
	g.put(t, []byte(spoil(string(text))), "dossiers", string(d.Stem())+".json")
	g.run(t, "systemctl reload pim-hostd")
	g.wantJournal(t, since, "moved an invalid state file to the aside directory")
	g.wantJournal(t, since, why)
	since = g.journalEnd(t)
	g.wantNothingStarts(t, d, "alice", "postgres", forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key))
	g.wantJournal(t, since, "is not known to this host")
}
