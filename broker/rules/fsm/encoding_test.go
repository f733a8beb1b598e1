package fsm

import (
	"bytes"
	"errors"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
)

func TestBrokerStopsAtEventOrCommandOfUnknownVersionOrKind(t *testing.T) {
	for _, leaf := range []string{`{"v":2,"index":0,"at":"","kind":"RequestExpired","request":""}`,
		`{"v":1,"index":0,"at":"","kind":"GrantProlonged"}`, `{}`} {
		if _, err := event.Decode([]byte(leaf)); !errors.Is(err, event.ErrUnknownVersion) ||
			!MustStop(err) {
			t.Errorf("event %s: %v", leaf, err)
		}
	}
	if _, err := DecodeCommand([]byte(`{"v":2}`)); !MustStop(err) {
		t.Errorf("command: %v", err)
	}
	if _, err := DecodeCommand([]byte(`{"v":1,"at":"","kind":"Tick","rules":1,"x":1}`)); err == nil ||
		MustStop(err) {
		t.Errorf("a command with an unknown member: %v", err)
	}
}

func FuzzDecodeEvent(f *testing.F) {
	for _, e := range newDeploymentEvents() {
		leaf, err := event.Encode(e)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(leaf)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		e, err := event.Decode(data)
		if err != nil {
			return
		}
		again, err := event.Encode(e)
		if err != nil || !bytes.Equal(again, data) {
			t.Errorf("%q became %q: %v", data, again, err)
		}
		Evolve(NewState(), e) // whatever decodes can be evolved
		s := NewState()
		for _, m := range newDeploymentEvents() {
			Evolve(s, m)
		}
		Evolve(s, e)
	})
}

func FuzzDecodeState(f *testing.F) {
	data, err := EncodeState(resumeDeployment(f).state)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := DecodeState(data)
		if err != nil {
			return
		}
		if _, err := Decide(s, TickAt(s.Now()+1, nil).WithRulesOf(s)); err != nil {
			t.Error(err)
		}
	})
}

func FuzzDecideAndProve(f *testing.F) {
	dep := resumeDeployment(f)
	p := dep.signRequest("alice", "db-admin", "db1")
	yes := dep.signApproval("bob", p)
	f.Add(p.Payload, p.Signatures[0], yes.Payload, yes.Signatures[0])
	f.Fuzz(func(t *testing.T, asked, signed, decided, approved []byte) {
		request := p
		decision := yes
		request.Payload = asked
		request.Signatures = [][]byte{signed}
		decision.Payload = decided
		decision.Signatures = [][]byte{approved}
		g, err := broker.Prove(dep.chain, dep.dossier(request, decision))
		if err == nil && (!bytes.Equal(asked, p.Payload) || !bytes.Equal(decided, yes.Payload)) {
			t.Errorf("a grant from bytes that nobody signed: %+v", g)
		}
		if c, err := CommandFor(request, dep.now); err == nil {
			_, _ = Decide(dep.state, c.WithRulesOf(dep.state))
		}
	})
}
