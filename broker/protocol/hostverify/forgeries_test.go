package hostverify_test

import (
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// The client and evidence folders run the same table in their own packages.
func TestNoVerifierAcceptsAForgery(t *testing.T) {
	for name, verifier := range map[string]struct {
		last    brokertest.Part
		accepts func(*testing.T, *brokertest.HostStory) bool
	}{
		"this package": {brokertest.PartGrant, byThisPackage},
		"recordings":   {brokertest.PartGrant, byRecordings},
		"brokers":      {brokertest.PartReport, byBrokers},
		"the host":     {brokertest.PartToken, byTheHost},
	} {
		t.Run(name, func(t *testing.T) { brokertest.CheckForgeries(t, verifier.last, verifier.accepts) })
	}
}

func byThisPackage(_ *testing.T, s *brokertest.HostStory) bool {
	trust := hostverify.Trust{Chain: s.Chain}
	claim, _ := hostverify.OpenEnrolment(s.Enrolment) // after an error, the zero values must verify nothing
	host, _ := claim.Verify(trust, false)
	_, err := host.Report(s.Report)
	return err == nil && must(hostverify.ProveGrant(trust, s.Dossier)).CheckHost(host) == nil
}

func byRecordings(_ *testing.T, s *brokertest.HostStory) bool {
	return len(accesscheck.Open(accesscheck.Input{ID: string(s.Dossier.Stem().Grant()), Chain: s.Chain, Events: []event.Event{
		&event.HostEnrolled{Host: s.Host, Proof: s.Enrolment}, &event.RequestFiled{Proof: s.Dossier.Request},
		&event.HostReported{Host: s.Host, Proof: s.Report}}}).Reports()) > 0
}

func byBrokers(t *testing.T, s *brokertest.HostStory) bool {
	state := fsm.NewState()
	for _, p := range append(s.Chain.Proofs(), s.Enrolment, s.Report) {
		c, err := fsm.CommandFor(p, brokertest.Now())
		if err != nil {
			return false
		}
		c.Rules = event.Rules
		if c.Kind == fsm.EnrolHost {
			c.Checks = broker.ProposerChecks{Source: brokertest.PoolAddress}
		}
		decided, err := fsm.Decide(state, c)
		if err != nil {
			t.Log(err)
			return false
		}
		for _, e := range decided.Events {
			fsm.Evolve(state, e)
		}
	}
	return true
}

func byTheHost(t *testing.T, s *brokertest.HostStory) bool {
	agentDir := must(storage.NewAgentDir(t.TempDir(), slog.New(slog.DiscardHandler), time.Now))
	_, err := agentDir.Enrol(s.Token.File(t), statement.HashOf(nil), statement.Ed25519, rand.Reader)
	return err == nil
}
