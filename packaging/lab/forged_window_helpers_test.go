//go:build lab

package lab

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// forgedWindow is a grant proof of genuine signed messages, arranged in an attempt to get more time than the users
// signed for. from and lasts give the correct window.
type forgedWindow struct {
	sentence string
	forge    func(a attempt) broker.Dossier
	from     statement.Seconds // the window's start, counted from the request
	lasts    statement.Seconds
}

var forgedWindows = []forgedWindow{
	{sentence: "asked for longer than the role allows: the role's longest", lasts: 4 * 3600,
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Duration = 100 * 3600 })
			return grantProofOf(r, a.after(r, "bob", 0))
		}},
	{sentence: "narrowed by the approver: what is left", lasts: 120, forge: func(a attempt) broker.Dossier {
		r := a.ask(nil)
		return grantProofOf(r, a.narrowed(r, "bob", 120))
	}},
	{sentence: "narrowed by one approver of three: the least, though two would have done", lasts: 180,
		forge: func(a attempt) broker.Dossier {
			r := a.SignRequest("alice", "root", hostName(a.host), 600, a.key, nil)
			return grantProofOf(r, a.after(r, "bob", 0), a.after(r, "carol", 0), a.narrowed(r, "gwen", 180))
		}},
	{sentence: "approved again later: from the first approval that filled the quorum", from: 5, lasts: 600,
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Created -= 300 })
			return grantProofOf(r, a.after(r, "bob", 5), a.after(r, "carol", 300))
		}},
	{sentence: "approved again later and shown in another order: the same window", from: 5, lasts: 600,
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Created -= 300 })
			return grantProofOf(r, a.after(r, "carol", 300), a.after(r, "bob", 5))
		}},
	{sentence: "approved before it was asked: from the request", lasts: 600, forge: func(a attempt) broker.Dossier {
		r := a.ask(nil)
		return grantProofOf(r, a.after(r, "bob", -50))
	}},
	{sentence: "scheduled and approved late: from the approval, not longer", from: 300, lasts: 600,
		forge: func(a attempt) broker.Dossier {
			r := a.ask(func(r *statement.Request) { r.Created -= 300; r.At = r.Created + 10 })
			return grantProofOf(r, a.after(r, "bob", 300))
		}},
}

func shorter(s statement.Seconds) func(*statement.Decision) {
	return func(d *statement.Decision) { d.Duration = s }
}

// narrowed returns p's approval of a request for a shorter duration, dated at the same second as the request.
func (a attempt) narrowed(request statement.Proof, p statement.Person, to statement.Seconds) statement.Proof {
	return a.Approve(p, request, func(d *statement.Decision) {
		d.Created = madeAt(a.T, request)
		d.Duration = to
	})
}

// after returns p's approval of a request, dated the given number of seconds after it.
func (a attempt) after(request statement.Proof, p statement.Person, seconds statement.Seconds) statement.Proof {
	return a.Approve(p, request, func(d *statement.Decision) { d.Created = madeAt(a.T, request).Add(seconds) })
}

// madeAt returns the creation time that a signed message states.
func madeAt(t testing.TB, p statement.Proof) statement.Time {
	t.Helper()
	opened, err := statement.Open(p)
	if err != nil {
		t.Fatal(err)
	}
	return opened.Body.Header().Created
}

// windows checks that for each of forgedWindows, the host's timer and sudo rule end the grant when the signed messages
// say.
func (g *attackedHost) windows(t *testing.T) {
	var shown []broker.Dossier
	for _, s := range forgedWindows {
		shown = append(shown, s.forge(attempt{g, g.attacker(), brokertest.Key(t)}))
	}
	g.show(t, shown...)
	for i, s := range forgedWindows {
		t.Run(s.sentence, func(t *testing.T) {
			g.awaitGrant(t, shown[i])
			g.wantEnd(t, shown[i], madeAt(t, shown[i].Request).Add(s.from+s.lasts))
		})
	}
	g.end(t, shown...)
}

// wantEnd checks that an open grant's timer and sudo rule both end at until. It skips the rule under sudo-rs, whose
// rules have no end time.
func (g *attackedHost) wantEnd(t testing.TB, d broker.Dossier, until statement.Time) {
	t.Helper()
	stem := d.Stem()
	rule := g.run(t, "cat /run/pim-ssh/sudoers.d/"+stem.SudoersFile())
	if last := "NOTAFTER=" + (until - 1).Std().Format("20060102150405Z"); !strings.Contains(rule, last) &&
		!strings.HasPrefix(g.run(t, "sudo -V 2>&1"), "sudo-rs") {
		t.Errorf("%s: the sudo rule is not %s:\n%s", g.host, last, rule)
	}
	timer := g.run(t, "systemctl show -P NextElapseUSecRealtime "+stem.Principal()+"-end.timer")
	if at := until.Std().Format(time.DateTime); !strings.Contains(timer, at) {
		t.Errorf("%s: the timer ends it at %q, want %s", g.host, timer, at)
	}
}

// end tells the host that the grants were revoked, and waits until nothing is left of them.
func (g *attackedHost) end(t testing.TB, dossiers ...broker.Dossier) {
	t.Helper()
	over := slices.Clone(dossiers)
	for i := range over {
		over[i].Ended = &broker.Ended{How: broker.EndedByRevoke, At: brokertest.Now()}
	}
	g.show(t, over...)
	g.awaitNothingLeft(t, over...)
}
