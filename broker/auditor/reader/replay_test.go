package reader

import (
	"errors"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/summary"
)

func TestShowingARequestKeepsOnlyTheEventsAboutThatRequest(t *testing.T) {
	d := brokertest.New(t, nil)
	story := d.NewLog(day(0))
	story.Open(story.AddRequest("erin", "db-admin", "db1", "", "other work"), "bob")
	first := len(story.Events)
	g := story.AddRequest("alice", "db-admin", "db1", "", "planned work")
	story.Open(g, "bob")
	log := eventLog{}
	f := summary.NewFollower(d.Chain)
	for _, e := range story.Events {
		log.addIfAbout(string(g.ID)[:10], f, verifylog.Event{Index: e.Head().Index, Event: e})
	}
	if want := len(story.Events) - first; len(log.events) != want || log.events[want-1].row.Person != "alice" {
		t.Errorf("got %+v, want the %d events of alice", log.events, want)
	}
}

func TestLostConnectionDuringReplayIsNotVerificationFailure(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	r := h.serve(t, "b1", h.Events)
	source := r.Source
	r.Source = func(path string) ([]byte, error) {
		if strings.Contains(path, "entries") {
			return nil, broker.Refusef(broker.Unavailable, "", "connection lost")
		}
		return source(path)
	}
	if _, err := h.logsOf(t, []Log{r}).Replay(t.Context(), nil); errors.Is(err, ErrFailed) || broker.KindOf(err) != broker.Unavailable {
		t.Errorf("got %v", err)
	}
}

func TestVerificationFailsIfBrokerSaysItsAuditLogIsDamaged(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	logs := []Log{h.serve(t, "b1", h.Events)}
	logs[0].Source = func(string) ([]byte, error) { // as released brokers answer
		return nil, broker.Refusef(broker.Unavailable, "", "this broker's audit log is being repaired: event 0 was changed")
	}
	err := h.logsOf(t, logs).Verify(t.Context(), true, func(Result) error { return nil })
	if !errors.Is(err, ErrFailed) || broker.KindOf(err) != broker.Invalid {
		t.Errorf("got %v", err)
	}
}

func TestVerifyGivesNoVerdictOnABrokerThatStopsAnswering(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	logs := []Log{h.serve(t, "b1", h.Events)}
	logs[0].Source = func(string) ([]byte, error) { return nil, broker.Refusef(broker.Unavailable, "", "connection lost") }
	verify := func() error {
		return h.logsOf(t, logs).Verify(t.Context(), true, func(r Result) error {
			if r.Record == logs[0].Name {
				t.Errorf("got the verdict %+v", r.Verdict)
			}
			return nil
		})
	}
	if err := verify(); errors.Is(err, ErrFailed) || broker.KindOf(err) != broker.Unavailable {
		t.Errorf("got %v", err)
	}

	logs = append(logs, h.serve(t, "b2", h.Events))
	logs[1].Source = func(string) ([]byte, error) { return []byte("altered"), nil }
	if err := verify(); !errors.Is(err, ErrFailed) || broker.KindOf(err) != broker.Invalid {
		t.Errorf("the outage hides another broker's failure: %v", err)
	}
}
