//go:build slow

package client

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/servertest"
	"pim-ssh/broker/statement"
)

// A real broker sends an approver no event for another user's request, so this waits for its next heartbeat.
func TestWaitingApproverIsWokenByAnotherUsersRequest(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second) // after a minute, Next returns without a change
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := brokertest.New(t, nil)
	listener := servertest.Listen(t)
	b := servertest.Start(d, brokertest.Now)
	b.Serve(listener)
	enrol, err := fsm.CommandFor(d.Enrolment("db1", "db", brokertest.Key(t)), brokertest.Now())
	must(err)
	_, err = b.Node.Propose(ctx, enrol)
	must(err)

	connect := func(person statement.Person) *Client {
		c := joinWith(t, d, Config{Dir: t.TempDir(), Person: person, Signer: d.Keys[person], Broker: listener.Addr().String()})
		t.Cleanup(func() { c.Close() })
		return c
	}
	request := func(person statement.Person) Request {
		c := connect(person)
		body, err := c.NewRequest("db-admin", "db1")
		must(err)
		_, key, err := NewKey(rand.Reader)
		must(err)
		body.Reason = "INC-42"
		body.Keys = []statement.Key{key}
		r, err := c.Request(ctx, body)
		must(err)
		return r
	}

	// Next returns once when the stream opens, and once for the first heartbeat.
	changes := connect("bob").Changes(request("erin").logIndex)
	changes.Others = true
	for range 2 {
		if err := changes.Next(ctx); err != nil {
			t.Fatalf("got %v, want to wake at the start of the stream", err)
		}
	}

	r := request("alice")
	if err := changes.Next(ctx); err != nil || changes.reached < *r.logIndex {
		t.Errorf("got %v at index %d of the audit log, want to wake for alice's request at index %d", err, changes.reached, *r.logIndex)
	}
}
