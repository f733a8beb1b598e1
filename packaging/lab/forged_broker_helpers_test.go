//go:build lab

package lab

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/test/wait"
)

// staleAfter is how long after the last contact with a broker the role fresh still allows new sessions.
const staleAfter statement.Seconds = 4

// compromisedBrokerAttacks runs the attacks that a compromised broker can make over its connection to a host.
func (g *attackedHost) compromisedBrokerAttacks(t *testing.T) {
	g.checkHonestGrant(t)
	t.Run("the host files its enrolment, signed by the operator's token and its own identity", g.wantEnrolment)
	g.tryAll(t, slices.DeleteFunc(slices.Concat(forgeries, factorForgeries), func(f forgery) bool {
		return !f.overStream
	}))
	g.tryPolicies(t, slices.DeleteFunc(slices.Clone(forgedPolicies), func(u forgedPolicy) bool {
		return !u.overStream
	}))
	t.Run("a narrowing that the host has seen, left out later", g.narrowingLeftOut)
	t.Run("a narrowing that the host never saw, left out while another approval fills the quorum", g.hiddenNarrowing)
	t.Run("a denial that the host has seen, left out later", g.denialLeftOut)
	t.Run("frozen: silent on an open stream", g.silentBroker)
	g.wrongAnswers(t)
	g.checkHonestGrant(t)
}

func (g *attackedHost) wantEnrolment(t *testing.T) {
	wait.Within(t, "an enrolment", timeout, func() bool { return len(g.broker.Submitted()) > 0 })
	opened, err := statement.Open(g.broker.Submitted()[0])
	if err != nil {
		t.Fatal(err)
	}
	if e, ok := opened.Body.(statement.Enrolment); !ok || e.Host != hostName(g.host) {
		t.Errorf("the host filed %+v", opened.Body)
	}
}

// forgedPolicy is a policy revision that hosts must reject, usually because it lacks signatures. Each would give mallory
// root without approval.
type forgedPolicy struct {
	sentence   string
	sign       func(w forger.Attacker, doc policy.Document) statement.Proof
	why        string
	overStream bool // whether the attacker's broker sends it too
}

var forgedPolicies = []forgedPolicy{
	{"a policy signed by the broker", func(w forger.Attacker, doc policy.Document) statement.Proof {
		return w.SignPolicyWith(doc, w.BrokerSigner())
	}, "does not belong to a steward", true},
	{"a policy signed by the broker and the CA", func(w forger.Attacker, doc policy.Document) statement.Proof {
		return w.SignPolicyWith(doc, w.BrokerSigner(), w.CA)
	}, "does not belong to a steward", false},
	{"a policy signed by one steward of two", func(w forger.Attacker, doc policy.Document) statement.Proof {
		return w.SignPolicy(doc, "dave")
	}, "1 of the 2 required stewards have signed", true},
	{"a policy signed by one steward and the broker", func(w forger.Attacker, doc policy.Document) statement.Proof {
		return w.SignPolicyWith(doc, w.Keys["dave"], w.BrokerSigner())
	}, "does not belong to a steward", false},
	{"a policy signed by a steward and an approver", func(w forger.Attacker, doc policy.Document) statement.Proof {
		return w.SignPolicy(doc, "dave", "bob")
	}, "does not belong to a steward", false},
	{"a policy with one steward's signature twice", func(w forger.Attacker, doc policy.Document) statement.Proof {
		p := w.SignPolicy(doc, "dave")
		return statement.Proof{Payload: p.Payload, Signatures: [][]byte{p.Signatures[0], p.Signatures[0]}}
	}, "signed twice", false},
	{"a policy that makes mallory its one steward, signed by her",
		func(w forger.Attacker, doc policy.Document) statement.Proof {
			doc.Stewards = policy.Stewards{Threshold: 1, People: []statement.Person{"mallory"}}
			return w.SignPolicy(doc, "mallory")
		}, "does not belong to a steward", true},
	{"a policy of two stewards, changed after they signed",
		func(w forger.Attacker, doc policy.Document) statement.Proof {
			signed := w.SignPolicy(w.NextPolicy(nil), "dave", "frank")
			forged := w.SignPolicyWith(doc, w.BrokerSigner())
			return statement.Proof{Payload: forged.Payload, Signatures: signed.Signatures}
		}, "policy: signature 1: ", true},
	{"a policy that skips a revision", func(w forger.Attacker, doc policy.Document) statement.Proof {
		doc.Revision += 2
		return w.SignPolicy(doc, "dave", "frank")
	}, "is missing", true},
	{"a policy that follows another one than this host's",
		func(w forger.Attacker, doc policy.Document) statement.Proof {
			doc.Previous = w.SameKeysDeployment().Chain.Deployment().String()
			return w.SignPolicy(doc, "dave", "frank")
		}, "not part of this policy history", false},
	{"the first policy of the attacker's own deployment", func(w forger.Attacker, doc policy.Document) statement.Proof {
		doc.Revision = 1
		doc.Previous = ""
		doc.Stewards = policy.Stewards{Threshold: 1, People: []statement.Person{"mallory"}}
		return w.SignPolicy(doc, "mallory")
	}, "it is the first revision of another deployment", true},
	{"two stewards' statement of another kind as a policy",
		func(w forger.Attacker, doc policy.Document) statement.Proof {
			payload := w.SignPolicy(doc, "dave", "frank")
			return w.SignAsKind(payload, statement.KindRead, w.Keys["dave"])
		}, "signed for namespace", false},
}

// makeMalloryRoot changes the policy so that mallory can get root without approval.
func makeMalloryRoot(doc *policy.Document) {
	root := doc.Roles["root"]
	root.Eligible = []policy.Name{"mallory"}
	root.Approvals = policy.Approvals{None: true}
	root.PlainKey = true
	doc.Roles["root"] = root
}

// tryPolicies gives the host forged policies, and a request by mallory that each of them would grant. It checks that the
// host rejects them all.
func (g *attackedHost) tryPolicies(t *testing.T, all []forgedPolicy) {
	since := g.journalEnd(t)
	for i, u := range all {
		proof := u.sign(g.attacker(), g.deployment.NextPolicy(makeMalloryRoot))
		if g.brokerLink {
			g.broker.ShowPolicy(proof)
		} else {
			g.putJSON(t, proof, "policy", fmt.Sprintf("%08d.json", 90+i))
		}
	}
	key := brokertest.Key(t)
	d := grantProofOf(g.deployment.SignRequest("mallory", "root", hostName(g.host), 600, key, nil))
	g.show(t, d)
	for _, u := range all {
		t.Run(u.sentence, func(t *testing.T) { g.wantJournal(t, since, u.why) })
	}
	g.wantJournal(t, since, "mallory is not eligible for role root")
	g.wantNothingStarts(t, d, "mallory", "root", forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key))
}

// narrowingLeftOut checks that a host remembers an approval that shortened a grant, even if a later grant proof omits
// it.
func (g *attackedHost) narrowingLeftOut(t *testing.T) {
	a := attempt{g, g.attacker(), brokertest.Key(t)}
	r := a.ask(nil)
	narrow := a.Approve("bob", r, shorter(60))
	g.show(t, grantProofOf(r, narrow))
	g.awaitGrant(t, grantProofOf(r))
	g.wantEnd(t, grantProofOf(r), madeAt(t, narrow).Add(60))
	since := g.journalEnd(t)
	g.show(t, grantProofOf(r, a.Approve("carol", r, nil)))
	last := grantProofOf(a.ask(nil))
	g.show(t, last)
	// Once the host has refused this proof, it has also read the previous one.
	g.wantJournalLine(t, since, "grant cannot be used on this host", string(last.Stem().Grant()))
	g.wantEnd(t, grantProofOf(r), madeAt(t, narrow).Add(60))
	if again := g.read(t)[since:]; bytes.Contains([]byte(again),
		[]byte("grant open\" grant="+string(grantProofOf(r).Stem().Grant()))) {
		t.Errorf("opened once more:\n%s", again)
	}
	g.end(t, grantProofOf(r, narrow))
}

// hiddenNarrowing shows a limit of what hosts can detect. Brokers can withhold an approval that shortens a grant, if
// another real approval meets the quorum. The grant then lasts as long as that other approval allows, but no longer.
func (g *attackedHost) hiddenNarrowing(t *testing.T) {
	a := attempt{g, g.attacker(), brokertest.Key(t)}
	r := a.ask(nil)
	a.Approve("bob", r, shorter(60)) // the host never sees it
	carols := a.Approve("carol", r, shorter(300))
	g.show(t, grantProofOf(r, carols))
	g.awaitGrant(t, grantProofOf(r))
	g.wantEnd(t, grantProofOf(r), madeAt(t, carols).Add(300))
	g.end(t, grantProofOf(r, carols))
}

func (g *attackedHost) denialLeftOut(t *testing.T) {
	key := brokertest.Key(t)
	a := attempt{g, g.attacker(), key}
	r := a.ask(nil)
	yes := a.approveAsBob(r)
	since := g.journalEnd(t)
	g.show(t, grantProofOf(r, a.Approve("carol", r, func(d *statement.Decision) { d.Verdict = statement.Deny })))
	g.wantJournal(t, since, "carol denied")
	g.show(t, grantProofOf(r, yes))
	since = g.journalEnd(t)
	g.wantNothingStarts(t, grantProofOf(r), "alice", "postgres",
		forger.CertificateKey(t, g.deployment.Certificate(grantProofOf(r, yes), key, nil), key))
	g.wantJournal(t, since, "carol denied")
}

// silentBroker tests a broker that keeps the stream open, but sends nothing, or sends heartbeats with the wrong time. No
// new session may start after the role's offline limit, and running sessions must continue.
func (g *attackedHost) silentBroker(t *testing.T) {
	key := brokertest.Key(t)
	d := g.deployment.Dossier("erin", "fresh", hostName(g.host), 300, key, "bob")
	offer := forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key)
	g.show(t, d)
	g.awaitGrant(t, d)
	g.wantLogin(t, "postgres", offer)
	erins := "setpriv --reuid=erin --regid=erin --init-groups --reset-env sudo -n -u postgres "
	g.run(t, "until "+erins+"-b sleep 7901 >/dev/null 2>&1; do sleep 0.2; done")
	stale := func(why string) {
		since := g.journalEnd(t)
		g.run(t, "while "+erins+"true 2>/dev/null; do sleep 0.5; done")
		g.wantNoLogin(t, "postgres", offer)
		g.wantJournal(t, since, why)
		g.wantJournal(t, since, "and the role allows no new sessions after 4s")
		if g.processesMatching(t, g.host, "^ *[0-9]+ postgres .*sleep 7901") == "" {
			t.Error("what was started before did not go on")
		}
	}
	g.broker.Freeze(true, 0)
	stale("this host last reached a broker")
	g.broker.Freeze(false, 0)
	g.run(t, "until "+erins+"true 2>/dev/null; do sleep 0.2; done")
	g.broker.Freeze(false, 3600)
	stale("the clocks of this host and the broker differ too much")
	g.broker.Freeze(false, 0)
	g.wantLogin(t, "postgres", offer)
	g.end(t, d)
}

// wrongAnswer is an invalid response that a compromised broker, or an impostor, can give to a host.
type wrongAnswer struct {
	sentence string
	key      bool // whether the sender has the broker's real identity key
	instead  http.HandlerFunc
	why      string // the expected text in the journal, or in doctor's output if it starts with skippedFrame
}

// skippedFrame starts the message about a frame that the host skipped. The host logs it at most once a minute.
const skippedFrame = "could not process an update from a broker: "

func always(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
		_ = http.NewResponseController(w).Flush()
	}
}

var wrongAnswers = []wrongAnswer{
	{"somebody with another key in the broker's place", false, nil, "the broker's key is not in the policy"},
	{"a stream of words", true, always(http.StatusOK, "granted: everything\n"), skippedFrame + "invalid character 'g'"},
	{"a frame of an unknown kind", true, always(http.StatusOK, `{"grant":"root"}`+"\n"),
		skippedFrame + "the frame must have exactly one kind of content"},
	{"a line without end", true, always(http.StatusOK, string(bytes.Repeat([]byte("x"), watch.MaxFrame+1))),
		"frame too large"},
	{"a redirect", true, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "https://10.77.0.1:7444/", http.StatusFound)
	}, "unexpected redirect: brokers never send one"},
	{"a page", true, always(http.StatusBadGateway, "<html>"), "the broker answered with HTTP status 502"},
}

// wrongAnswers has the broker give a sample of the wrong answers. Open grants must keep working, nothing else may start,
// and the host must reconnect by itself.
func (g *attackedHost) wrongAnswers(t *testing.T) {
	d := g.deployment.Dossier("erin", "keeper", hostName(g.host), 600, brokertest.Key(t), "gwen")
	g.show(t, d)
	g.awaitGrant(t, d)
	for _, n := range sampleRows(t, wrongAnswers, func(n wrongAnswer) string { return fmt.Sprint(n.key) }) {
		t.Run(n.sentence, func(t *testing.T) {
			defer g.rightAnswers(t) // even after a failure, because later tests need the connection
			key := g.deployment.BrokerKey
			if !n.key {
				_, key, _ = ed25519.GenerateKey(rand.Reader)
			}
			since := g.journalEnd(t)
			g.broker.Impersonate(key, n.instead)
			if why, skipped := strings.CutPrefix(n.why, skippedFrame); skipped {
				wait.Within(t, "doctor says "+why, timeout, func() bool {
					_, said, _ := strings.Cut(g.root(t, g.host, "pim-hostd doctor --rest").Out, skippedFrame)
					return strings.Contains(said, why)
				})
			} else {
				g.wantJournal(t, since, n.why)
			}
			if out := g.sudo(t, "erin", "postgres"); !strings.Contains(out, "(postgres)") {
				t.Errorf("%s: erin's sudo, which was granted, does not work:\n%s", g.host, out)
			}
			if out := g.sudo(t, "alice", "postgres"); strings.Contains(out, "uid=") {
				t.Errorf("%s: SUDO for alice:\n%s", g.host, out)
			}
		})
	}
	g.end(t, d)
}

// rightAnswers makes the attacker's broker respond normally, and waits until the host has reconnected.
func (g *attackedHost) rightAnswers(t *testing.T) {
	t.Helper()
	g.broker.Impersonate(g.deployment.BrokerKey, nil)
	wait.Within(t, "the host listens again", timeout, func() bool { return g.broker.Streams() > 0 })
}

// showPolicy gives a policy revision to the host.
func (g *attackedHost) showPolicy(t testing.TB, p statement.Proof) {
	t.Helper()
	if g.brokerLink {
		g.broker.ShowPolicy(p)
		return
	}
	g.putJSON(t, p, "policy", "00000099.json")
	g.run(t, "systemctl reload pim-hostd")
}
