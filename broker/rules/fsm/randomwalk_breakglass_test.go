package fsm

import (
	"fmt"

	"pgregory.net/rapid"

	"pim-ssh/broker/brokertest/oracle"
	"pim-ssh/broker/statement"
)

// modelBreakglass is one break-glass session: what the host reported, and what the oracle expects.
type modelBreakglass struct {
	host     statement.HostName
	session  string
	reported statement.Hash
	oracle.BreakglassSession
}

// fileBreakglass is a random step that begins, ends or reviews a break-glass session.
func (w *randomWalk) fileBreakglass(*rapid.T) {
	if w.state.Rules() < 5 {
		return
	}
	n := len(w.breakglass)
	switch act := pick(w, "entry", "enter", "leave", "review", "review"); {
	case act == "enter" || n == 0:
		custodians := pick(w, "custodians", []string{"c1", "c2"}, []string{"c1", "dave"}, []string{"dave", "frank"})
		host := pick[statement.HostName](w, "entered", "db1", "db2", "web1")
		r := breakglassReport(fmt.Sprintf("e-%d", n+1), custodians...)
		p := w.signReport(host, r)
		w.fileReport(p)
		w.breakglass = append(w.breakglass, &modelBreakglass{host, r.Session, p.Hash(),
			oracle.BreakglassSession{Custodians: custodians, At: int64(w.now)}})
	case act == "leave":
		e := w.breakglass[n-1]
		w.fileReport(w.signReport(e.host, exitReport(e.session)))
		e.Over = true
	default:
		w.reviewBreakglass(w.breakglass[n-1-rapid.IntRange(0, min(n-1, 2)).Draw(w.rt, "which entry, from the last")])
	}
}

// fileReport files a host's report, which is always accepted.
func (w *randomWalk) fileReport(p statement.Proof) {
	d, err := w.file(p)
	if err != nil {
		w.disagree("report: %v", err)
	}
	w.model.now = max(w.model.now, int64(w.now))
	w.noteGrants(d)
}

func (w *randomWalk) reviewBreakglass(e *modelBreakglass) {
	person := pick[statement.Person](w, "reviewer", "dave", "frank", "frank", "alice")
	r := statement.Review{Head: w.head(statement.KindReview, person), Entry: e.reported, Reason: "read the recording"}
	signer, authentic := w.drawHead(&r.Head)
	w.fileStatement(ReviewGrant, w.sign(r, key(signer)), r.Created, authentic, func(now int64) []oracle.Kind {
		next, why := w.model.policies.Review(e.BreakglassSession, string(person), now)
		e.BreakglassSession = next
		return why
	})
}
