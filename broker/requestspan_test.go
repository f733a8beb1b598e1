package broker_test

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func span(person statement.Person, asked, until statement.Time) broker.RequestSpan {
	return broker.RequestSpan{Person: person, Asked: asked, Until: until}
}

func TestTimeSpanOfRequestLastsUntilLatestPossibleEndOfItsGrant(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	for range 2 { // the second time, the request is remembered
		if got, want := dep.dossier(p).Span(), span("alice", dep.now, dep.now+3600+1800); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		if _, err := statement.Open(p); err != nil {
			t.Fatal(err)
		}
	}
	if got := dep.dossier(dep.signApproval("bob", p)).Span(); got != (broker.RequestSpan{}) {
		t.Errorf("an approval has the span %v", got)
	}
}

func TestTimeSpanOfRequestDoesNotCoverOtherUsersOrLaterTimes(t *testing.T) {
	for _, c := range []struct {
		span, other broker.RequestSpan
		want        bool
	}{
		{span("alice", 10, 20), span("alice", 10, 20), true},
		{span("", 10, 20), span("alice", 9, 19), true},
		{span("alice", 10, 20), span("bob", 10, 20), false},
		{span("alice", 10, 20), span("alice", 11, 20), false},
		{span("alice", 10, 20), span("alice", 10, 21), false},
		{span("", 0, 0), span("", 0, 0), false},
	} {
		if c.span.Covers(c.other) != c.want {
			t.Errorf("%v covers %v: want %v", c.span, c.other, c.want)
		}
	}
}

func TestMergedTimeSpanOfTwoRequestsCoversBoth(t *testing.T) {
	var none broker.RequestSpan
	alice := span("alice", 10, 30)
	asked := statement.Time(5).Add(broker.MaxAhead)
	for name, c := range map[string][2]broker.RequestSpan{
		"nothing and one": {none.Join(alice), alice},
		"one and nothing": {alice.Join(none), alice},
		"one user's":      {alice.Join(span("alice", 15, 20)), span("alice", 15, 30)},
		"two users'":      {alice.Join(span("bob", 15, 20)), span("", 15, 30)},
		"one without an end, before a time": {span("alice", broker.Never, broker.Never).Before(5),
			span("alice", asked, asked.Add(statement.MaxLifetime+policy.MaxWindow))},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: got %v, want %v", name, c[0], c[1])
		}
	}
}
