package client

import (
	"errors"
	"sync"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Several programs of one person may write the chain at once, and the one that knows the least may write last.
func TestSavedPolicyNeverRollsBackToOlderRevision(t *testing.T) {
	d := brokertest.New(t, nil)
	config := Config{Dir: t.TempDir()}
	clients := []*Client{joinWith(t, d, config)}
	for range 4 {
		d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Expires++ }), "dave"))
		clients = append(clients, joinWith(t, d, config))
	}
	var writers sync.WaitGroup
	for _, c := range clients {
		writers.Go(func() {
			if err := c.Pin(); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	if err := clients[0].Pin(); err != nil {
		t.Fatal(err)
	}
	c, err := Open(config)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.Chain().Ref(), d.Chain.Ref(); got != want {
		t.Errorf("revision %d is pinned, want %d", got.Revision, want.Revision)
	}
}

func TestSavingPolicyDoesNotReverifySavedRevisions(t *testing.T) {
	c := joinWith(t, brokertest.New(t, nil), Config{Dir: t.TempDir()})
	before := statement.Verifications()
	if err := errors.Join(c.Pin(), c.Pin()); err != nil || statement.Verifications() != before {
		t.Errorf("verified %d signatures: %v", statement.Verifications()-before, err)
	}
}
