package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

func readyState(conditions ...hoststate.Finding) hoststate.State {
	return hoststate.State{Mode: statement.Enforcing, Version: "0.3.0", PolicyVersion: 5, Findings: conditions}
}

// sendStates opens a host's stream, and returns it together with the feed through which the host sends its state.
func (s *testBroker) sendStates(host statement.HostName) (*hoststate.Feed, *api.Stream) {
	s.t.Helper()
	feed := new(hoststate.Feed)
	stream, err := s.hostClient(host).WatchAsHost(s.t.Context(), nil, feed)
	s.must(err)
	s.t.Cleanup(stream.Close)
	return feed, stream
}

// publish sends a host's state repeatedly until an operator sees id as its first finding, or no finding if id is empty.
func (s *testBroker) publish(host statement.HostName, feed *hoststate.Feed, state hoststate.State, id string) {
	s.t.Helper()
	dave := s.clientOf("dave")
	s.must(wait.Retry(time.Minute, func() error {
		feed.Publish(state)
		views, err := dave.HostStates(s.t.Context(), host)
		s.must(err)
		if len(views) == 1 && append(views[0].State.Findings, hoststate.Finding{})[0].ID == id {
			return nil
		}
		return fmt.Errorf("operators see %+v, want the condition %q", views, id)
	}))
}

func TestLatestHostStateIsServedButNotWrittenToAuditLog(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	feed, stream := s.sendStates("db1")
	before := s.events()
	for range 1000 {
		feed.Publish(readyState(hoststate.RefusesEverything("earlier", "it was so", "wait")))
		feed.Publish(readyState())
	}
	s.publish("db1", feed, readyState(hoststate.RefusesEverything("last", "it is so", "mend it")), "last")
	if s.events() != before {
		t.Errorf("the record grew from %d to %d events", before, s.events())
	}
	// A state that brokers cannot take does not count as ready, and does not end the stream.
	s.publish("db1", feed, readyState(hoststate.Finding{ID: "x", What: "\x1b[2J"}), "state_unread")
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	if frames := s.frames(stream, 2); frames[1].Dossier == nil {
		t.Errorf("%+v", frames)
	}
	s.publish("db1", feed, readyState(), "")
}

// The stream of a host whose agent hangs stays open.
func TestConnectedHostWithoutRecentStateIsMarkedSilent(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.sendStates("db1")
	s.server.hostStates.put("db1", receivedState{state: readyState(), at: time.Now().Add(-api.SilentAfter - time.Second)})
	views, err := s.clientOf("dave").HostStates(t.Context(), "")
	s.must(err)
	if len(views) != 1 || !views[0].Silent || views[0].State.Granting() || s.server.ConnectedHosts() != 0 {
		t.Errorf("%+v, and %d hosts count as connected", views, s.server.ConnectedHosts())
	}
	s.server.hostStates.put("web1", receivedState{state: readyState(), at: time.Now().Add(2 * stateLife)})
	if kept := s.server.hostStates.of(nil, time.Now()); len(kept) != 1 {
		t.Errorf("after two hours it keeps %+v", kept)
	}
}

func TestHostStateThatArrivesLateFromAnOlderConnectionIsIgnored(t *testing.T) {
	var states hostStates
	now := time.Now()
	states.put("db1", receivedState{readyState(hoststate.Silent("newer")), now, now})
	states.put("db1", receivedState{readyState(), now.Add(time.Second), now.Add(-time.Minute)})
	if got := states.of(nil, now); got[0].State.Granting() {
		t.Errorf("%+v", got)
	}
}

func TestUnconnectedHostIsShownAsSilentUnlessItsReleaseIsOldOrUnknown(t *testing.T) {
	reported := func(version string) fsm.EnrolledHost {
		return fsm.EnrolledHost{Name: "db1", Readiness: &broker.Readiness{Mode: statement.Enforcing, Version: version}}
	}
	for sentence, c := range map[string]struct {
		host   fsm.EnrolledHost
		heard  gathered
		silent string // "": the host is not known
	}{
		"one that has never reported is not known": {host: fsm.EnrolledHost{Name: "db1"}},
		"one that has reported is silent":          {host: reported("0.3.0"), silent: "it is not connected to any broker"},
		"a broker that gave no answer is named": {reported("0.3.0"), gathered{unanswered: []string{"b2"}},
			"it is not connected to any broker (no response from b2)"},
	} {
		view, known := c.heard.view(&c.host)
		if cause, _ := view.State.Refusal(); known != (c.silent != "") || cause.What != c.silent {
			t.Errorf("%s: %+v, %v", sentence, view, known)
		}
	}
}

func TestRequestShowsWhyTargetHostWouldRefuseAccess(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	id := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob").Stem().Request()
	feed, _ := s.sendStates("db1")
	refusing := func(id string, role statement.RoleName, wayPast bool) hoststate.Finding {
		return hoststate.Finding{ID: id, What: "the cause", Next: "the cure", Refuses: []string{"logins"},
			Roles: []statement.RoleName{role}, WayPast: wayPast}
	}
	for _, c := range []struct {
		condition hoststate.Finding
		want      []api.HostRefusal
	}{
		{refusing("of its role", "db-admin", false), []api.HostRefusal{{Host: "db1", What: "the cause",
			Next: "the cure"}}},
		{refusing("of another role", "web-deploy", false), nil},
		{refusing("a way past the grants", "db-admin", true), []api.HostRefusal{{Host: "db1",
			What: "it has disabled this role because of a finding", Next: "pim-hostd doctor"}}},
	} {
		s.publish("db1", feed, readyState(c.condition), c.condition.ID)
		got, err := s.clientOf("alice").Unready(t.Context(), id)
		if err != nil || !slices.Equal(got.Refusing, c.want) || len(got.Findings)+len(got.Refusing) != 1 {
			t.Errorf("%s: %+v, %v", c.condition.ID, got, err)
		}
	}
}

func TestHostsFailingDiskIsShownInRequestAndInListOfHosts(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	id := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob").Stem().Request()
	feed, _ := s.sendStates("db1")
	state := readyState(hoststate.Finding{ID: "disk_hung", What: "the cause", Next: "the fix"})
	s.publish("db1", feed, state, "disk_hung")
	got, err := s.clientOf("alice").Unready(t.Context(), id)
	if want := []api.HostRefusal{{Host: "db1", What: "the cause", Next: "the fix"}}; err != nil || !slices.Equal(got.FailingDisks, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if listed := withEssentialFindings(state); len(listed.Findings) != 1 {
		t.Errorf("the list has %+v", listed)
	}
}

func FuzzParseHostState(f *testing.F) {
	f.Add([]byte(`{"mode":"enforcing","version":"0.3.0","policy_version":5,"of_a_later_build":[1],"more":2,` +
		`"conditions":[{"id":"a","where":"b","what":"c","next":"d","refuses":["sudo"],"roles":["ops"]}]}`))
	f.Add([]byte(`{"mode":"observing","conditions":[{"what":"\u001b[2J"}]}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		state := new(Server).parseState(line)
		if len(state.Findings) > hoststate.MaxFindings {
			t.Errorf("%d conditions", len(state.Findings))
		}
		for _, c := range state.Findings {
			if strings.ContainsAny(c.ID+c.Where+c.What+c.Next+state.Version, "\x1b\n") {
				t.Errorf("%+v", c)
			}
		}
	})
}

func TestOperatorsGetAHostsReportCount(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	key := brokertest.Key(t)
	state := readyState()
	signed, err := hoststate.ReportCount{Last: 7}.Sign(key)
	s.must(err)
	state.Tally = &signed
	feed, _ := s.sendStates("db1")
	s.publish("db1", feed, state, "")
	views, err := s.clientOf("dave").HostStates(t.Context(), "")
	s.must(err)
	identity, _ := statement.KeyOf(key.PublicKey())
	if tally, err := hoststate.OpenReportCount(*views[0].State.Tally, identity); err != nil || tally.Last != 7 {
		t.Errorf("%+v, %v", tally, err)
	}
}
