//go:build lab

package lab

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/test/wait"
)

// endedGrant is a grant that a test ends and then replays, together with its holder's real certificate.
type endedGrant struct {
	user  statement.Person
	d     broker.Dossier
	offer ssh.Signer
	until statement.Time
}

// endGrant signs a grant of db-admin on the given hosts, for the caller to end later.
func (s *attack) endGrant(t *testing.T, p statement.Person, duration statement.Seconds, hosts ...string) endedGrant {
	t.Helper()
	key := brokertest.Key(t)
	r := s.deployment.SignRequest(p, "db-admin", hostName(hosts[0]), duration, key, func(r *statement.Request) {
		r.Hosts = nil
		for _, h := range hosts {
			r.Hosts = append(r.Hosts, hostName(h))
		}
	})
	d := grantProofOf(r, s.deployment.Approve("bob", r, nil))
	grant, err := broker.Prove(s.deployment.Chain, d)
	if err != nil {
		t.Fatal(err)
	}
	return endedGrant{p, d, forger.CertificateKey(t, s.deployment.Certificate(d, key, nil), key), grant.Until}
}

// proofWithEnd returns the grant proof with a broker's unverified claim that the grant has ended.
func (s endedGrant) proofWithEnd(how broker.EndedHow) broker.Dossier {
	d := s.d
	d.Ended = &broker.Ended{How: how, At: brokertest.Now()}
	return d
}

// showAgain replays returned, revoked and expired grants to three hosts: db1, which gets them through its spool; h3,
// which gets them from the attacker's broker; and h4, which enrols only afterwards.
func (s *attack) showAgain(t *testing.T, db1, h3 *attackedHost, fresh string) {
	hosts := []string{db1.host, h3.host, fresh}
	shortLived := s.endGrant(t, "erin", s.windowLeft(), hosts...)
	db1.show(t, shortLived.d)
	db1.awaitGrant(t, shortLived.d)
	returned := s.endGrant(t, "alice", 600, hosts...)
	revoked := s.endGrant(t, "alice", 600, hosts...)
	for _, end := range []struct {
		by  *attackedHost
		old endedGrant
		how broker.EndedHow
	}{{db1, returned, broker.EndedByReturn}, {h3, revoked, broker.EndedByRevoke}} {
		end.by.show(t, end.old.d)
		end.by.awaitGrant(t, end.old.d)
		end.by.wantLogin(t, "postgres", end.old.offer)
		end.by.show(t, end.old.proofWithEnd(end.how))
		end.by.awaitNothingLeft(t, end.old.d)
		t.Run(fmt.Sprintf("ended by %s, shown without its end, by a broker: %v", end.how, end.by.brokerLink),
			func(t *testing.T) {
				end.by.wantStillEnded(t, end.old, "has ended ("+string(end.how)+")")
			})
	}
	t.Run("ended, shown with one more approval on db1", func(t *testing.T) {
		old := returned
		old.d.Decisions = append(slices.Clone(old.d.Decisions), s.deployment.Approve("carol", old.d.Request, nil))
		db1.wantStillEnded(t, old, "has ended (return)")
	})
	t.Run("lapsed, shown again on db1", func(t *testing.T) {
		db1.awaitNothingLeft(t, shortLived.d)
		time.Sleep(time.Until(shortLived.until.Std()))
		db1.wantStillEnded(t, shortLived, "has ended (lapse)")
	})
	t.Run("lapsed, shown with a new approval in place of the old on db1", func(t *testing.T) {
		later := shortLived
		later.d = grantProofOf(shortLived.d.Request, s.deployment.Approve("carol", shortLived.d.Request, nil))
		db1.wantStillEnded(t, later, "has ended (lapse)")
	})
	t.Run("lapsed, shown to h3, which never learned of it", func(t *testing.T) {
		h3.wantStillEnded(t, shortLived, "expired at")
	})
	s.deployment.TokenAge = 0
	s.enrol(t, fresh, tier)
	s.root(t, fresh, "pim-hostd enforce").Want(t, 0)
	h4 := s.open(t, fresh)
	s.deployment.TokenAge = statement.Day
	t.Run("lapsed, shown to h4, which enrolled since", func(t *testing.T) {
		since := h4.journalEnd(t)
		h4.show(t, shortLived.d)
		h4.wantJournal(t, since, "dossiers=1") // until the agent has loaded the proof, it refuses for another reason
		h4.wantStillEnded(t, shortLived, "certificate: expired at")
	})
	t.Run("revoked, shown to h4, which enrolled since and learns of the end", func(t *testing.T) {
		h4.show(t, returned.proofWithEnd(broker.EndedByReturn))
		wait.Within(t, "the end, noted before the dossier is shown without it", timeout, func() bool {
			return s.root(t, fresh,
				"test -e /var/lib/pim-ssh/host/tombstones/"+returned.d.Request.Hash().String()+".json").Code == 0
		})
		h4.wantStillEnded(t, returned, "has ended (return)")
	})
	t.Run("revoked, shown to h4, which enrolled since and does not learn of the end", func(t *testing.T) {
		h4.wantStillEnded(t, revoked, requestedBeforeEnrolment)
	})
	t.Run("revoked, shown to h3, which does not learn of the end: what brokers can withhold", func(t *testing.T) {
		h3.withheld(t, s.endGrant(t, "alice", 600, hosts...))
	})
	h4.checkHonestGrant(t)
}

// requestedBeforeEnrolment is the error with which a host refuses a grant that was requested before it enrolled.
const requestedBeforeEnrolment = "before an operator enrolled this machine"

// wantStillEnded delivers the proof of an ended grant without the notice of its end, and checks that it gives no access.
func (g *attackedHost) wantStillEnded(t *testing.T, old endedGrant, why string) {
	t.Helper()
	g.show(t, old.d)
	since := g.journalEnd(t)
	g.wantNothingStarts(t, old.d, old.user, "postgres", old.offer)
	g.wantJournal(t, since, "certificate refused")
	if why == "expired at" { // this is logged only once, when the proof first arrives
		since = 0
		why = "grant " + string(old.d.Stem().Grant()) + " expired at"
	}
	g.wantJournal(t, since, why)
}

// withheld shows what a compromised broker can do with a revoked grant: deliver it to a host that never learned of the
// revocation. There it works until its signed end, but only with the key in alice's request. Once the host learns of the
// revocation, the grant cannot be reopened.
func (g *attackedHost) withheld(t *testing.T, old endedGrant) {
	g.show(t, old.d)
	g.awaitGrant(t, old.d)
	g.wantEnd(t, old.d, old.until)
	g.wantLogin(t, "postgres", old.offer)
	since := g.journalEnd(t)
	stranger := brokertest.Key(t)
	g.wantNoLogin(t, "postgres", forger.CertificateKey(t, g.deployment.Certificate(old.d, stranger, nil), stranger))
	g.wantJournal(t, since, "which the grant's holder did not name")
	g.show(t, old.proofWithEnd(broker.EndedByRevoke))
	g.awaitNothingLeft(t, old.d)
	g.wantStillEnded(t, old, "has ended (revoke)")
}
