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

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/test/wait"
)

// staleAfter is the grace of the role fresh.
const staleAfter statement.Seconds = 4

// ownedBrokerAttacks sends everything that an owned broker could send to its host.
func (g *attackedHost) ownedBrokerAttacks(t *testing.T) {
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
	wait.Within(t, "an enrolment", timeout, func() bool { return len(g.broker.Filed()) > 0 })
	opened, err := statement.Open(g.broker.Filed()[0])
	if err != nil {
		t.Fatal(err)
	}
	if e, ok := opened.Body.(statement.Enrolment); !ok || e.Host != hostName(g.host) {
		t.Errorf("the host filed %+v", opened.Body)
	}
}

// forgedPolicy is a policy revision without the signatures that it needs. Each would make mallory root on her own word.
type forgedPolicy struct {
	sentence   string
	sign       func(w forger.Attacker, doc policy.Document) statement.Proof
	why        string
	overStream bool // also sent by the attacker's broker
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

// makeMalloryRoot lets mallory be root without approval.
func makeMalloryRoot(doc *policy.Document) {
	root := doc.Roles["root"]
	root.Eligible = []policy.Name{"mallory"}
	root.Approvals = policy.Approvals{None: true}
	root.PlainKey = true
	doc.Roles["root"] = root
}

// tryPolicies gives the host forged policies, and a request by mallory that each of them would grant.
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
	d := dossierOf(g.deployment.Ask("mallory", "root", hostName(g.host), 600, key, nil))
	g.show(t, d)
	for _, u := range all {
		t.Run(u.sentence, func(t *testing.T) { g.wantJournal(t, since, u.why) })
	}
	g.wantJournal(t, since, "mallory is not eligible for role root")
	g.wantNothingStarts(t, d, "mallory", "root", forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key))
}

// narrowingLeftOut checks that a host remembers an approval with a shorter duration when it is left out later.
func (g *attackedHost) narrowingLeftOut(t *testing.T) {
	a := attempt{g, g.attacker(), brokertest.Key(t)}
	r := a.ask(nil)
	narrow := a.Approve("bob", r, shorter(60))
	g.show(t, dossierOf(r, narrow))
	g.awaitGrant(t, dossierOf(r))
	g.wantEnd(t, dossierOf(r), madeAt(t, narrow).Add(60))
	since := g.journalEnd(t)
	g.show(t, dossierOf(r, a.Approve("carol", r, nil)))
	last := dossierOf(a.ask(nil))
	g.show(t, last)
	// by then the host has read the one before
	g.wantJournalLine(t, since, "grant cannot be used on this host", string(last.Stem().Grant()))
	g.wantEnd(t, dossierOf(r), madeAt(t, narrow).Add(60))
	if again := g.read(t)[since:]; bytes.Contains([]byte(again),
		[]byte("grant open\" grant="+string(dossierOf(r).Stem().Grant()))) {
		t.Errorf("opened once more:\n%s", again)
	}
	g.end(t, dossierOf(r, narrow))
}

// hiddenNarrowing is what brokers can withhold: an approval with a shorter duration that the host never saw, while
// another real approval fills the quorum. The window is then that of the other approval, and not longer.
func (g *attackedHost) hiddenNarrowing(t *testing.T) {
	a := attempt{g, g.attacker(), brokertest.Key(t)}
	r := a.ask(nil)
	a.Approve("bob", r, shorter(60)) // the host never sees it
	carols := a.Approve("carol", r, shorter(300))
	g.show(t, dossierOf(r, carols))
	g.awaitGrant(t, dossierOf(r))
	g.wantEnd(t, dossierOf(r), madeAt(t, carols).Add(300))
	g.end(t, dossierOf(r, carols))
}

func (g *attackedHost) denialLeftOut(t *testing.T) {
	key := brokertest.Key(t)
	a := attempt{g, g.attacker(), key}
	r := a.ask(nil)
	yes := a.approveAsBob(r)
	since := g.journalEnd(t)
	g.show(t, dossierOf(r, a.Approve("carol", r, func(d *statement.Decision) { d.Verdict = statement.Deny })))
	g.wantJournal(t, since, "carol denied")
	g.show(t, dossierOf(r, yes))
	since = g.journalEnd(t)
	g.wantNothingStarts(t, dossierOf(r), "alice", "postgres",
		forger.CertificateKey(t, g.deployment.Certificate(dossierOf(r, yes), key, nil), key))
	g.wantJournal(t, since, "carol denied")
}

// silentBroker has a broker that keeps the stream open and sends nothing, or sends beats with a wrong clock. Nothing
// may start past the role's limit; what runs goes on until its window ends.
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

// wrongAnswer is another answer that an owned broker, or somebody in its place, can give.
type wrongAnswer struct {
	sentence string
	key      bool // the real identity key
	instead  http.HandlerFunc
	why      string // what the journal says; behind skippedFrame, what doctor says
}

// skippedFrame marks a frame that the host skips. The journal has only one such line a minute.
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
	{"a line without end", true, always(http.StatusOK, string(bytes.Repeat([]byte("x"), api.MaxFrame+1))),
		"frame too large"},
	{"a redirect", true, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "https://10.77.0.1:7444/", http.StatusFound)
	}, "unexpected redirect: brokers never send one"},
	{"a page", true, always(http.StatusBadGateway, "<html>"), "the broker answered with HTTP status 502"},
}

// wrongAnswers has the broker give each wrong answer. Open grants must go on, nothing else may start, and the host must
// reconnect by itself.
func (g *attackedHost) wrongAnswers(t *testing.T) {
	d := g.deployment.Dossier("erin", "keeper", hostName(g.host), 600, brokertest.Key(t), "gwen")
	g.show(t, d)
	g.awaitGrant(t, d)
	for _, n := range sampleRows(t, wrongAnswers, func(n wrongAnswer) string { return fmt.Sprint(n.key) }) {
		t.Run(n.sentence, func(t *testing.T) {
			defer g.rightAnswers(t) // also after a failure: later tests need the connection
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

// rightAnswers makes the attacker's broker answer as brokers do, and waits until the host is connected again.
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
