package reader

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// tamper returns the events after a broker has dropped, added, altered or moved a few, and says what it did. The first
// event stays, because it defines the deployment.
func (h *signedHistory) tamper() (events []event.Event, did []string) {
	clone := func(e event.Event) event.Event { return must(event.DecodeUnchecked(must(event.Encode(e)))) }
	for _, e := range h.Events {
		events = append(events, clone(e))
	}
	for range 1 + h.random.IntN(2) {
		at, to := 1+h.random.IntN(len(events)-1), 1+h.random.IntN(len(events)-1)
		e, how := events[at], []string{"drop", "truncate", "repeat", "move", "alter", "alter", "pad"}[h.random.IntN(7)]
		switch how {
		case "drop":
			events = slices.Delete(events, at, at+1)
		case "truncate":
			events = events[:max(at, 3)]
		case "repeat":
			events = slices.Insert(events, to, clone(e))
		case "move":
			events = slices.Insert(slices.Delete(events, at, at+1), to, e)
		case "alter":
			h.alter(e)
		case "pad":
			events = append(events, clone(e), clone(events[to]))
		}
		did = append(did, fmt.Sprintf("%s %T %d (%d)", how, e, at, to))
	}
	var now statement.Time
	for i, e := range events {
		now = max(now, e.Head().At)
		event.Stamp(e, uint64(i), now)
	}
	return events, did
}

// alter changes a field that brokers write, or the signed message.
func (h *signedHistory) alter(ev event.Event) {
	isField := h.random.IntN(2) == 0
	other := h.hosts[h.random.IntN(len(h.hosts))]
	switch e := ev.(type) {
	case *event.RequestFiled:
		if e.Person = "carol"; !isField {
			e.Proof.Payload = bytes.Replace(e.Proof.Payload, []byte("alice"), []byte("carol"), 1)
		}
	case *event.DecisionFiled:
		if e.Person = "carol"; !isField {
			e.Proof.Payload = bytes.Replace(e.Proof.Payload, []byte(`"bob"`), []byte(`"carol"`), 1)
		}
	case *event.GrantOpened:
		if isField {
			e.Grant.Hosts, e.Grant.Labels = []statement.HostName{other}, nil
		} else {
			e.Grant.Until -= hour / 2
		}
	case *event.HostEnrolled:
		e.Host = other
	case *event.HostReported:
		if isField {
			e.Host = other
		} else {
			r := claimedReport(e)
			if r.Command != "" {
				r.Command = "/bin/true"
			}
			e.Proof = must(statement.Sign(r, h.logKeys["b1"]))
		}
	}
}

// signedFacts returns what users and hosts signed of each grant, by its id.
func signedFacts(grants []Grant) map[string]string {
	facts := map[string]string{}
	for _, g := range grants {
		commands := slices.SortedFunc(slices.Values(g.Commands), func(a, b summary.Command) int { return cmp.Compare(a.At, b.At) })
		facts[g.ID] += fmt.Sprint(g.Person, g.Role, g.Scope(), g.From, g.Until, g.Reason, g.Approvers, g.Logins, g.SudoRuns, commands)
	}
	return facts
}

func (h *signedHistory) randomQuestion() Selection {
	s := Selection{Question: summary.Question{Since: h.began}, NoIndex: h.random.IntN(2) == 0}
	switch h.random.IntN(4) {
	case 0:
		s.Person = "alice"
	case 1:
		s.Host = h.hosts[h.random.IntN(len(h.hosts))]
	}
	return s
}

// forRandomHistories calls check for seeded histories, each with questions and their true answers.
func forRandomHistories(t *testing.T, check func(t *testing.T, h *signedHistory, honest []Log, s Selection, truth Answer)) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 12
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := newSignedHistory(t, seed, 3)
			h.addRandomGrants()
			honest := h.serveAll(t, h.Events)
			for range 20 {
				s := h.randomQuestion()
				truth, err := h.answer(t, s, honest)
				if err != nil || truth.Verdict.State != verdict.Verified {
					t.Fatalf("%+v without a fault: %v, %+v", s.Question, err, truth.Verdict)
				}
				check(t, h, slices.Clone(honest), s, truth)
			}
		})
	}
}

func TestAnAnswerIsTrueOrNotVerifiedIfOneBrokerLies(t *testing.T) {
	forRandomHistories(t, func(t *testing.T, h *signedHistory, logs []Log, s Selection, truth Answer) {
		liar := h.random.IntN(len(logs))
		events, did := h.tamper()
		if honest := logs[liar]; h.random.IntN(3) == 0 {
			hidden := h.random.Uint64N(3)
			did, logs[liar].index = []string{"omit from the index"}, func(l summary.Lookup, from uint64) ([]uint64, error) {
				page, err := honest.index(l, from)
				return slices.DeleteFunc(page, func(index uint64) bool { return index%3 == hidden }), err
			}
		} else {
			logs[liar] = h.serve(t, honest.Name, events)
		}
		got, err := h.answer(t, s, logs)
		if err == nil && got.Verdict.State == verdict.Verified && !bytes.Equal(must(json.Marshal(got)), must(json.Marshal(truth))) {
			t.Errorf("%+v after %s chose to %q:\n got %v\nwant %v", s.Question, logs[liar].Name, did, signedFacts(got.Grants), signedFacts(truth.Grants))
		}
	})
}

// What they can still hide is in TestWhatAllBrokersCanHide.
func TestAGrantIsTrueOrNotVerifiedIfAllBrokersLie(t *testing.T) {
	forRandomHistories(t, func(t *testing.T, h *signedHistory, honest []Log, s Selection, truth Answer) {
		events, did := h.tamper()
		logs := h.serveAll(t, events)
		got, _ := h.answer(t, s, logs) // an error is no verified answer
		want := signedFacts(truth.Grants)
		for _, g := range got.Grants {
			hidesAHost := len(g.Labels) > 0 && slices.ContainsFunc(did, func(one string) bool { return strings.Contains(one, "HostEnrolled") })
			if fact := signedFacts([]Grant{g})[g.ID]; g.Verdict.State == verdict.Verified && fact != want[g.ID] && !hidesAHost {
				t.Errorf("%+v after they chose to %q:\n got %s\nwant %s", s.Question, did, fact, want[g.ID])
			}
		}
		got, err := h.answer(t, s, logs, verifylog.Seen{Signed: honest[0].Signed})
		if isPadded := len(events) > len(h.Events); err == nil && got.Verdict.State == verdict.Verified && !isPadded &&
			!maps.Equal(signedFacts(got.Grants), want) {
			t.Errorf("%+v with a saved checkpoint, after they chose to %q: %v", s.Question, did, signedFacts(got.Grants))
		}
	})
}

// These are the limits that the threat model lists. Each needs every broker, and events that no earlier audit has seen.
func TestWhatAllBrokersCanHide(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	g := h.open("alice")
	h.work("db2", g)
	h.end(g)
	first := len(h.Events)
	erins := h.open("erin", "db1")
	h.work("db1", erins)
	h.end(erins)
	for name, events := range map[string][]event.Event{
		"a whole grant, with everything that its hosts reported from then on": h.Events[:first],
		"a host that only labels select, with its enrolment": slices.DeleteFunc(slices.Clone(h.Events), func(e event.Event) bool {
			return summary.SubjectOf(e).Host == "db2"
		}),
	} {
		var changed []event.Event
		for i, e := range events {
			changed = append(changed, must(event.DecodeUnchecked(must(event.Encode(e)))))
			event.Stamp(changed[i], uint64(i), e.Head().At)
		}
		s := Selection{Question: summary.Question{Since: h.began}}
		if got, err := h.answer(t, s, h.serveAll(t, changed)); err != nil || got.Verdict.State != verdict.Verified {
			t.Errorf("they can no longer hide %s, so update the threat model: %v, %+v", name, err, got.Verdict)
		}
		saved := verifylog.Seen{Signed: h.serve(t, "b1", h.Events).Signed}
		if got, err := h.answer(t, s, h.serveAll(t, changed), saved); err == nil && got.Verdict.State == verdict.Verified {
			t.Errorf("they hide %s from an auditor who has seen it", name)
		}
	}
}
