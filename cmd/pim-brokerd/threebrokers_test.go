package main

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// TestThreeBrokersGiveConsistentAnswersThroughFailures has the same three brokers go through everything after which all
// three go on.
func TestThreeBrokersGiveConsistentAnswersThroughFailures(t *testing.T) {
	newTestCluster(t).steps(
		step{"any takes a write and all show it", everyBrokerTakesWrites},
		step{"a follower's answer is the leader's own", followerAnswersAsTheLeader},
		step{"a follower names the leader only after a success", leaderIsNamedOnlyAfterSuccess},
		step{"every broker knows how a host is", everyBrokerKnowsAHostsState},
		step{"what was passed on is not passed on again", requestsAreForwardedOnce},
		step{"only a broker's key speaks raft", onlyBrokerKeysSpeakRaft},
		step{"slow, huge and idle clients stop nobody", slowClientsStopNobody},
		step{"a frozen leader is passed over and answers nothing old", frozenLeaderIsReplaced},
		step{"without a majority nothing is answered", nothingIsAnsweredWithoutMajority},
		step{"nobody takes a broker's place", brokersRefuseAnUnlistedServer},
		step{"the status names keys that the policy does not list", statusNamesUnlistedKeys},
		step{"every broker may get a new key at once", allBrokersGetNewKeys},
		step{"an unlisted broker is out", unlistedBrokerIsRefused},
	)
}

// everyBrokerTakesWrites submits requests to each broker, and checks that every broker shows each grant as soon as it
// is acknowledged.
func everyBrokerTakesWrites(t *testing.T, r *testCluster) {
	for _, at := range r.names {
		for range 5 {
			answer, err := r.submit(r.at(at, "alice"), r.newRequest("alice"))
			r.must(err)
			for _, from := range r.names {
				if err := r.shows(r.at(from, "alice"), answer); err != nil {
					t.Fatalf("filed at %s, read at %s: %v", at, from, err)
				}
			}
		}
	}
	first := r.log("b1")
	for _, from := range r.names[1:] {
		if other := r.log(from); len(other) != len(first) {
			t.Errorf("%s holds %d events, b1 %d", from, len(other), len(first))
		}
	}
}

// writerLoad requests and returns grants in the background, and records when each write was acknowledged.
type writerLoad struct {
	pause  time.Duration // the interval between one user's requests
	mu     sync.Mutex
	acked  []time.Time
	writes []acknowledged
}

func (l *writerLoad) run(ctx context.Context, r *testCluster, person statement.Person, client *api.Client) {
	next := time.NewTicker(l.pause)
	defer next.Stop()
	for ; ctx.Err() == nil; <-next.C {
		asked := r.newRequest(person)
		for _, proof := range []statement.Proof{asked, r.returnOf(person, asked)} {
			// Each grant is returned at once, because no real user holds hundreds of grants.
			answer, err := client.Submit(ctx, proof)
			for broker.KindOf(err) == broker.Unavailable && ctx.Err() == nil {
				answer, err = client.Submit(ctx, proof)
			}
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				r.t.Errorf("a write by %s failed: %v", person, err)
				return
			}
			l.mu.Lock()
			l.acked = append(l.acked, time.Now())
			l.writes = append(l.writes, acknowledged{proof, answer})
			l.mu.Unlock()
		}
	}
}

// after returns the time from moment to the first write that was acknowledged after it, or 0 if there is none yet.
func (l *writerLoad) after(moment time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range l.acked {
		if at.After(moment) {
			return at.Sub(moment)
		}
	}
	return 0
}

// waitForWrite waits until a write is acknowledged after since, and returns how long after.
func (r *testCluster) waitForWrite(writing *writerLoad, since time.Time) time.Duration {
	r.t.Helper()
	r.waitFor("an acknowledged write", func() bool { return writing.after(since) != 0 })
	return writing.after(since)
}

// waitUntilAnswers waits until a broker passes its health check.
func (r *testCluster) waitUntilAnswers(name statement.BrokerName) error {
	client := r.at(name, "alice")
	var err error
	r.waitFor(string(name)+" again", func() bool {
		ctx, cancel := context.WithTimeout(r.t.Context(), 4*time.Second)
		defer cancel()
		err = client.Health(ctx)
		return err == nil
	})
	return err
}

// checkNothingLost checks that every broker's audit log has each acknowledged message exactly once, at or before the
// acknowledged index.
func (r *testCluster) checkNothingLost(all []acknowledged) {
	r.t.Helper()
	for _, name := range r.names {
		filed := map[statement.Hash][]uint64{}
		for _, event := range r.log(name) {
			if proof, is := proofOf(event); is {
				filed[proof.Hash()] = append(filed[proof.Hash()], event.Head().Index)
			}
		}
		for _, kept := range all {
			if at := filed[kept.proof.Hash()]; len(at) != 1 || at[0] > kept.answer.Index {
				r.t.Fatalf("%s: %s was acknowledged at %d, the log has it at %v", name, kept.answer.Request,
					kept.answer.Index, at)
			}
		}
	}
}

// proofOf returns the signed message in an event, if it is of a kind that writerLoad submits.
func proofOf(ev event.Event) (statement.Proof, bool) {
	switch e := ev.(type) {
	case *event.RequestFiled:
		return e.Proof, true
	case *event.GrantReturned:
		return e.Proof, true
	default:
		return statement.Proof{}, false
	}
}

// frozenLeaderIsReplaced pauses the leader, and submits a request to a follower that has not noticed yet. The next
// leader must accept it. When the old leader resumes, it must not answer from its stale state.
func frozenLeaderIsReplaced(t *testing.T, r *testCluster) {
	at := r.follower()
	client := r.at(at, "alice")
	leader := r.leader()
	r.signal(leader, syscall.SIGSTOP)
	answer, err := r.submit(client, r.newRequest("alice"))
	r.signal(leader, syscall.SIGCONT)
	r.must(err)
	for _, from := range append([]statement.BrokerName{leader}, r.names...) {
		if err := r.shows(r.at(from, "alice"), answer); err != nil {
			t.Errorf("filed at %s while %s was frozen, %s does not know it: %v", at, leader, from, err)
		}
	}
}

// nothingIsAnsweredWithoutMajority kills two of three brokers, and checks that the third refuses reads and writes until
// one of them is back.
func nothingIsAnsweredWithoutMajority(t *testing.T, r *testCluster) {
	last := r.follower()
	for _, name := range r.names {
		if name != last {
			r.kill(name)
		}
	}
	client := r.at(last, "alice")
	if who, err := client.Whoami(t.Context()); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("it says %+v, %v", who, err)
	}
	if chain, err := client.Policies(t.Context(), 0); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("it shows %d policies, %v", len(chain.Policies), err)
	}
	if stream, err := client.Watch(t.Context(), nil); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("it streams %+v, %v", stream, err)
	}
	if answer, err := client.Submit(t.Context(), r.newRequest("alice")); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("it took %+v, %v", answer, err)
	}
	for _, name := range r.names {
		if name != last {
			r.start(name)
			r.must(r.waitUntilAnswers(last))
			break
		}
	}
	_, err := r.submit(client, r.newRequest("alice"))
	r.must(err)
}
