//go:build lab

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
)

// policies gives the host forged policies, and then tests a revision that has expired, one that removes a user's role,
// and a rollback. withheldPolicies tests two signed revisions with the same number.
func (g *attackedHost) policies(t *testing.T) {
	g.tryPolicies(t, forgedPolicies)
	old := g.liveRootGrant(t)
	t.Run("a revision that has expired, with the next one withheld", func(t *testing.T) { g.expires(t, old) })
	g.adoptPolicy(t, g.deployment.NextPolicy(removal), "dave", "frank")
	t.Run("a grant whose holder the newest revision removed", func(t *testing.T) { g.removed(t, old) })
	t.Run("rolled back: the newest revision taken away", func(t *testing.T) { g.rolledBack(t, old) })
	g.checkHonestGrant(t)
}

// liveRootGrant gives alice a grant of root on the host, and checks that she can log in with it.
func (g *attackedHost) liveRootGrant(t *testing.T) endedGrant {
	key := brokertest.Key(t)
	d := g.deployment.Dossier("alice", "root", hostName(g.host), 600, key, "bob", "carol")
	g.show(t, d)
	g.awaitGrant(t, d)
	old := endedGrant{"alice", d, forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key),
		brokertest.Now() + 600}
	g.wantLogin(t, "root", old.offer)
	return old
}

// removal changes the policy so that alice is no longer eligible for the role root.
func removal(doc *policy.Document) {
	root := doc.Roles["root"]
	root.Eligible = []policy.Name{"bob"}
	doc.Roles["root"] = root
}

// adoptPolicy has the stewards sign a revision, and waits until the host has loaded it. It also becomes the deployment's
// current policy.
func (g *attackedHost) adoptPolicy(t *testing.T, doc policy.Document, stewards ...statement.Person) {
	t.Helper()
	proof := g.deployment.SignPolicy(doc, stewards...)
	g.deployment.AdoptPolicy(proof)
	since := g.journalEnd(t)
	g.putJSON(t, proof, "policy", fmt.Sprintf("%08d.json", doc.Revision))
	g.run(t, "systemctl reload pim-hostd")
	g.wantJournal(t, since, fmt.Sprintf("loaded the state directory\" policy=%d", doc.Revision))
}

func (g *attackedHost) expires(t *testing.T, old endedGrant) {
	ends := brokertest.Now().Add(g.windowLeft())
	g.adoptPolicy(t, g.deployment.NextPolicy(func(doc *policy.Document) { doc.Expires = ends }), "dave", "frank")
	time.Sleep(time.Until(ends.Std()))
	since := g.journalEnd(t)
	g.wantNoLogin(t, "root", old.offer)
	if out := g.sudo(t, "alice", "postgres", "root"); strings.Contains(out, "uid=") {
		t.Errorf("%s: SUDO under an expired policy:\n%s", g.host, out)
	}
	g.wantJournal(t, since, "the policy expired at")
	key := brokertest.Key(t)
	fresh := g.deployment.Dossier("erin", "keeper", hostName(g.host), 300, key, "gwen")
	g.show(t, fresh)
	g.wantNothingStarts(t, fresh, "erin", "postgres",
		forger.CertificateKey(t, g.deployment.Certificate(fresh, key, nil), key))
}

// removed checks that the newest revision has ended the grant, and that delivering its proof again does not reopen it.
func (g *attackedHost) removed(t *testing.T, old endedGrant) {
	g.awaitNothingLeft(t, old.d)
	since := g.journalEnd(t)
	g.show(t, old.d)
	g.wantNothingStarts(t, old.d, "alice", "root", old.offer)
	g.wantJournal(t, since, "certificate refused")
	g.wantJournal(t, 0, "alice is not eligible for role root")
}

func (g *attackedHost) rolledBack(t *testing.T, old endedGrant) {
	newest := fmt.Sprintf("/var/lib/pim-ssh/host/policy/%08d.json", g.deployment.Chain.Ref().Revision)
	since := g.journalEnd(t)
	g.run(t, "rm /var/lib/pim-ssh/host/history/* && mv "+newest+" /root/newest && systemctl reload pim-hostd")
	g.wantJournal(t, since, "the state directory has policy revision 2, which is older than the current revision 3")
	g.wantNothingStarts(t, old.d, "alice", "root", old.offer)
	since = g.journalEnd(t)
	g.run(t, "systemctl restart pim-hostd")
	g.wantJournal(t, since, "has verified policy revision 3 before, but its file is now missing")
	g.wantNothingStarts(t, old.d, "alice", "root", old.offer)
	g.wantJournal(t, since, "certificate refused")
	since = g.journalEnd(t)
	g.run(t, "mv /root/newest "+newest+" && systemctl reload pim-hostd")
	g.wantJournal(t, since, "loaded the state directory\" policy=3")
}

// forked gives the host a second validly signed revision with the same number, which takes the keys of both stewards.
// The host must then refuse all new sessions, even after a restart.
func (g *attackedHost) forked(t *testing.T) {
	key := brokertest.Key(t)
	d := g.deployment.Dossier("erin", "keeper", hostName(g.host), 300, key, "gwen")
	offer := forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key)
	g.show(t, d)
	g.awaitGrant(t, d)
	g.wantLogin(t, "postgres", offer)
	since := g.journalEnd(t)
	g.showPolicy(t, g.fork())
	g.wantJournal(t, since, "two validly signed policies have the same revision number")
	g.wantGrantingStopped(t, d, offer)
	since = g.journalEnd(t)
	g.run(t, "systemctl restart pim-hostd")
	g.wantJournal(t, since, "two validly signed policies have the same revision number")
	g.wantGrantingStopped(t, d, offer)
}

// fork returns a second signed revision with the newest revision's number, in which mallory may become root.
func (g *attackedHost) fork() statement.Proof {
	proofs := g.deployment.Chain.Proofs()
	doc, err := policy.Parse(proofs[len(proofs)-1].Payload)
	if err != nil {
		g.deployment.T.Fatal(err)
	}
	makeMalloryRoot(doc)
	return g.deployment.SignPolicy(*doc, "dave", "frank")
}

// wantGrantingStopped checks that no grant can start a session, not even a legitimate one.
func (g *attackedHost) wantGrantingStopped(t *testing.T, d broker.Dossier, offer forgerSigner) {
	t.Helper()
	since := g.journalEnd(t)
	g.wantNoLogin(t, "postgres", offer)
	if out := g.sudo(t, "erin", "postgres", "root"); strings.Contains(out, "uid=") {
		t.Errorf("%s: SUDO after a fork:\n%s", g.host, out)
	}
	g.wantJournal(t, since, "granting has stopped on this host")
	key := brokertest.Key(t)
	mine := grantProofOf(g.deployment.SignRequest("mallory", "root", hostName(g.host), 600, key, nil))
	g.show(t, mine)
	g.wantNothingStarts(t, mine, "mallory", "root",
		forger.CertificateKey(t, g.deployment.Certificate(mine, key, nil), key))
}

// withheldPolicies has a compromised broker withhold two signed revisions. The host must refuse a request that was
// signed under the newest one until it has them, and after that the broker cannot roll it back.
func (g *attackedHost) withheldPolicies(t *testing.T) {
	first := g.deployment.Chain.Proofs()[0]
	g.broker.ServePolicies([]statement.Proof{first})
	for g.deployment.Chain.Ref().Revision < 3 { // the method policies may have signed them already
		g.deployment.AdoptPolicy(g.deployment.SignPolicy(g.deployment.NextPolicy(removal), "dave", "frank"))
	}
	behind, err := policy.Genesis(first)
	if err != nil {
		t.Fatal(err)
	}
	key := brokertest.Key(t)
	d := g.deployment.Dossier("erin", "keeper", hostName(g.host), 300, key, "gwen")
	offer := forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key)
	t.Run("withheld: a request by one who has seen the newest revision", func(t *testing.T) {
		since := g.journalEnd(t)
		g.show(t, d)
		g.wantJournal(t, since, "the request message was signed under policy revision 3, but the newest revision known here is 1")
		g.wantNothingStarts(t, d, "erin", "postgres", offer)
	})
	now := g.deployment.Chain
	g.deployment.Chain = behind
	old := g.liveRootGrant(t) // signed under the old policy, by users who have not seen the new one
	g.deployment.Chain = now
	t.Run("followed: the same request opens, and what the newest revision removed ends", func(t *testing.T) {
		for _, p := range g.deployment.Chain.Proofs() {
			g.broker.ShowPolicy(p)
		}
		g.wantJournal(t, 0, "now using a new policy revision\" revision=3")
		g.awaitGrant(t, d)
		g.awaitNothingLeft(t, old.d)
	})
	t.Run("rolled back: the broker begins again at revision 1", func(t *testing.T) {
		g.broker.ForgetShown()
		g.show(t, old.d)
		g.rightAnswers(t)
		since := g.journalEnd(t)
		g.wantNothingStarts(t, old.d, "alice", "root", old.offer)
		g.wantJournal(t, since, "certificate refused")
	})
	t.Run("forked: two rightly signed revisions of one number", func(t *testing.T) {
		g.forked(t)
		g.wantJournal(t, 0, "GRANTING HAS STOPPED: two different signed policies have the same revision number")
	})
}
