//go:build lab && slow

package lab

import (
	"bytes"
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// load simulates users who keep requesting, approving, denying, withdrawing, returning and revoking. They run in the
// test process, on the lab's network, so that a broker can be killed at a known step of a message. All answers are saved
// for checkAuditLogs. Meanwhile, a reader for each broker keeps checking that it knows what was acknowledged.
type load struct {
	fullLab
	t          testing.TB
	deployment *brokertest.Deployment
	anyBroker  map[statement.Person]*api.Client // clients that may use any broker
	eachBroker map[string]*api.Client           // frank's clients, one for each broker
	maxBackoff time.Duration                    // the longest pause after a slow answer; 0 in benchmarks

	busy     sync.RWMutex // read-locked during each user's sequence of messages; lock it to pause the load
	stop     func()       // stops all simulated users
	people   sync.WaitGroup
	underWay atomic.Int32
	kill     atomic.Pointer[stepKill]

	mu           sync.Mutex
	answers      []outcome
	reads        map[string][]time.Time // by broker: when each answered read was sent
	beats        []receivedBeat
	acknowledged acknowledgement
}

// receivedBeat is a heartbeat from a broker's stream. It says that at the time at, the broker had sent all events up to
// index.
type receivedBeat struct {
	broker string
	at     statement.Time
	index  uint64
}

// outcome is a signed message and the answer that its sender got.
type outcome struct {
	proof   statement.Proof
	answer  api.Answer
	refused error
	at      time.Time
}

// acknowledgement says that a broker has confirmed that a grant exists, or that it has ended.
type acknowledgement struct {
	grant broker.GrantID
	ended bool
}

// requestEvery returns how often each simulated user submits a request. A faster rate would be unrealistic, and would
// slow each broker's start, because brokers keep a request for an hour after it ends.
func requestEvery() time.Duration {
	if soak.On {
		return 2 * time.Second
	}
	return time.Second
}

// newLoad reads the users' keys and creates their clients. The load begins only with start.
func newLoad(t testing.TB, s fullLab) *load {
	t.Helper()
	c := &load{fullLab: s, t: t, deployment: s.deployment(t), anyBroker: map[statement.Person]*api.Client{},
		eachBroker: map[string]*api.Client{},
		reads:      map[string][]time.Time{}}
	for _, user := range brokertest.Everybody {
		c.anyBroker[user] = c.client(user, "")
	}
	for _, b := range brokers {
		c.eachBroker[b] = c.client("frank", b+":7443")
	}
	return c
}

// deployment returns the lab's deployment with the users' private keys, so that a test can sign messages itself.
func (s fullLab) deployment(t testing.TB) *brokertest.Deployment {
	t.Helper()
	w := &brokertest.Deployment{T: t, Keys: map[statement.Person]ssh.Signer{}}
	for _, user := range brokertest.Everybody {
		signer, err := ssh.ParsePrivateKey(s.Get(t, "desk", "/home/"+string(user)+"/.ssh/id_ed25519"))
		if err != nil {
			t.Fatal(err)
		}
		w.Keys[user] = signer
	}
	first, err := statement.ParseProof(bytes.TrimSpace(s.Get(t, "desk", "/srv/chain")))
	if err != nil {
		t.Fatal(err)
	}
	if w.Chain, err = policy.Genesis(first); err != nil {
		t.Fatal(err)
	}
	return w
}

func (c *load) client(user statement.Person, address string) *api.Client {
	c.t.Helper()
	chain := c.deployment.Chain
	client, err := api.NewClient(api.Config{Policy: chain.Current(), Address: address, Dial: c.Dial,
		Reader: &api.Reader{Person: user,
			Deployment: chain.Deployment(), Policy: chain.Ref, Signer: c.deployment.Keys[user], Now: brokertest.Now,
			Random: rand.Reader}})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

// start starts the simulated users, whose random choices follow from seed. They run until finish is called or the test
// ends.
func (c *load) start(seed uint64) {
	stop := make(chan struct{})
	c.stop = sync.OnceFunc(func() { close(stop) })
	for i, line := range []struct {
		user statement.Person
		do   func(*load, *mathrand.Rand, statement.Person)
	}{
		{"alice", (*load).requestWithoutApproval}, {"erin", (*load).requestWithoutApproval},
		{"alice", (*load).requestWithOneApproval}, {"erin", (*load).requestWithOneApproval},
		{"bob", (*load).requestWithTwoApprovals},
	} {
		draw := mathrand.New(mathrand.NewPCG(seed, uint64(i)))
		c.people.Go(func() { c.repeat(stop, func() { line.do(c, draw, line.user) }) })
	}
	for _, b := range brokers {
		c.people.Go(func() { c.repeat(stop, func() { c.readAt(b) }) })
		c.people.Go(func() { c.watch(stop, b) })
	}
	c.t.Cleanup(c.finish)
}

// repeat calls do in a loop until stop is closed or the test ends. It pauses longer after a slow call, because at a
// fixed rate the load would slow a busy machine further, while the audit log to check kept growing.
func (c *load) repeat(stop <-chan struct{}, do func()) {
	pace := time.NewTimer(requestEvery())
	defer pace.Stop()
	for {
		select {
		case <-stop:
			return
		case <-c.t.Context().Done():
			return
		case <-pace.C:
			c.busy.RLock()
			begun := time.Now()
			do()
			c.busy.RUnlock()
			// Pause for nine times as long as the call took, so that this caller keeps the brokers busy for a tenth of
			// the time.
			pace.Reset(max(requestEvery()-time.Since(begun), min(9*time.Since(begun), c.maxBackoff)))
		}
	}
}

// finish stops the simulated users, and waits until each has completed its current sequence.
func (c *load) finish() {
	c.stop()
	c.people.Wait()
}

// requestWithoutApproval requests a role that needs no approval, and ends the grant.
func (c *load) requestWithoutApproval(draw *mathrand.Rand, user statement.Person) {
	asked := c.deployment.SignRequest(user, "web-deploy", "web1", 600, c.deployment.Keys[user], nil)
	if c.mustAccept(user, asked) {
		c.endGrant(draw, user, asked)
	}
}

// requestWithOneApproval requests a role that needs one approval. The request is approved, denied or withdrawn, or two
// of these at once.
func (c *load) requestWithOneApproval(draw *mathrand.Rand, user statement.Person) {
	asked := c.deployment.SignRequest(user, "db-admin", "db1", 600, c.deployment.Keys[user], nil)
	if !c.mustAccept(user, asked) {
		return
	}
	approver := []statement.Person{"bob", "carol", "gwen"}[draw.IntN(3)]
	approve := signedBy{approver, c.deployment.Approve(approver, asked, nil)}
	deny := signedBy{"carol", c.decide("carol", statement.Deny, asked)}
	withdraw := signedBy{user, c.end(user, statement.Withdraw, asked)}
	granted := false
	switch draw.IntN(6) {
	case 0:
		c.mustAccept(deny.by, deny.proof)
	case 1:
		c.mustAccept(withdraw.by, withdraw.proof)
	case 2:
		approve = signedBy{"gwen", c.deployment.Approve("gwen", asked, nil)}
		granted = c.fileConflicting(approve, deny) == 0
	case 3:
		granted = c.fileConflicting(approve, withdraw) == 0
	default:
		granted = c.mustAccept(approve.by, approve.proof)
	}
	if granted {
		c.endGrant(draw, user, asked)
	}
}

// requestWithTwoApprovals requests a role that needs two approvals, which are submitted at the same time.
func (c *load) requestWithTwoApprovals(draw *mathrand.Rand, user statement.Person) {
	asked := c.deployment.SignRequest(user, "root", "db1", 600, c.deployment.Keys[user], nil)
	if !c.mustAccept(user, asked) {
		return
	}
	var both sync.WaitGroup
	var approved atomic.Int32
	for _, approver := range []statement.Person{"carol", "gwen"} {
		both.Go(func() {
			if c.mustAccept(approver, c.deployment.Approve(approver, asked, nil)) {
				approved.Add(1)
			}
		})
	}
	both.Wait()
	if approved.Load() == 2 {
		c.endGrant(draw, user, asked)
	}
}

// endGrant ends a request's grant. At random, its holder returns it, an operator revokes it, or both happen at once.
func (c *load) endGrant(draw *mathrand.Rand, user statement.Person, asked statement.Proof) {
	grant := broker.StemOf(asked.Hash()).Grant()
	c.acknowledge(acknowledgement{grant, false})
	var ended bool
	back := signedBy{user, c.end(user, statement.Return, asked)}
	revoke := signedBy{"dave", c.end("dave", statement.Revoke, asked)}
	switch draw.IntN(4) {
	case 0:
		ended = c.fileConflicting(back, revoke) >= 0
	case 1:
		ended = c.mustAccept(revoke.by, revoke.proof)
	default:
		ended = c.mustAccept(back.by, back.proof)
	}
	if ended {
		c.acknowledge(acknowledgement{grant, true})
	}
}

func (c *load) decide(by statement.Person, verdict statement.Verdict, asked statement.Proof) statement.Proof {
	return c.deployment.Sign(statement.Decision{Head: c.deployment.Head(statement.KindDecision, by),
		Request: asked.Hash(), Verdict: verdict}, by)
}

func (c *load) end(by statement.Person, how statement.How, asked statement.Proof) statement.Proof {
	end := statement.End{Head: c.deployment.Head(statement.KindEnd, by), How: how}
	stem := broker.StemOf(asked.Hash())
	if how == statement.Withdraw {
		end.Request = string(stem.Request())
	} else {
		end.Grant = string(stem.Grant())
	}
	return c.deployment.Sign(end, by)
}

// signedBy is a signed message and the user who submits it.
type signedBy struct {
	by    statement.Person
	proof statement.Proof
}

// mustAccept submits a valid message and reports whether it was accepted. A refusal fails the test.
func (c *load) mustAccept(by statement.Person, proof statement.Proof) bool {
	err := c.file(signedBy{by, proof})
	if err != nil && c.t.Context().Err() == nil {
		c.t.Errorf("%s is refused: %v\n%s", by, err, proof.Payload)
	}
	return err == nil
}

// fileConflicting submits two conflicting messages at once, checks that exactly one is accepted, and returns its index.
func (c *load) fileConflicting(filings ...signedBy) int {
	var all sync.WaitGroup
	refusals := make([]error, len(filings))
	for i, f := range filings {
		all.Go(func() { refusals[i] = c.file(f) })
	}
	all.Wait()
	if (refusals[0] == nil) == (refusals[1] == nil) && c.t.Context().Err() == nil {
		c.t.Errorf("of two statements that exclude each other, one must be refused: %v\n%s\n%s", refusals,
			filings[0].proof.Payload, filings[1].proof.Payload)
	}
	return slices.Index(refusals, nil)
}

// file submits a signed message to any broker.
func (c *load) file(f signedBy) error { return c.fileBy(c.anyBroker[f.by], f.proof) }

// answerTimeout is how long a message is retried until it gets an answer. Brokers refuse messages that are older than a
// minute.
const answerTimeout = 45 * time.Second

// fileBy submits a message through client, and saves the answer. Like pim-ssh, it retries until the outcome is known. If
// the broker refuses the message, it returns that error.
func (c *load) fileBy(client *api.Client, proof statement.Proof) error {
	c.underWay.Add(1)
	defer c.underWay.Add(-1)
	ctx := httptrace.WithClientTrace(c.t.Context(), &httptrace.ClientTrace{
		GotConn:              func(httptrace.GotConnInfo) { c.atStep(connected) },
		WroteRequest:         func(httptrace.WroteRequestInfo) { c.atStep(sent) },
		GotFirstResponseByte: func() { c.atStep(answering) },
	})
	for begun := time.Now(); ; {
		answer, err := client.Submit(ctx, proof)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if broker.KindOf(err) == broker.Unavailable && time.Since(begun) < answerTimeout {
			continue
		}
		if broker.KindOf(err) == broker.Unavailable {
			c.t.Errorf("not answered for %v: %v\n%s", answerTimeout, err, proof.Payload)
			c.stop()
			return err
		}
		c.mu.Lock()
		c.answers = append(c.answers, outcome{proof, answer, err, time.Now()})
		c.mu.Unlock()
		return err
	}
}

// nextAnswerAfter returns the time from moment until the next answer, or 0 if there is none yet. It ignores the first 50
// ms, in which an answer from a killed broker may still arrive.
func (c *load) nextAnswerAfter(moment time.Time) time.Duration {
	const onItsWay = 50 * time.Millisecond
	c.mu.Lock()
	defer c.mu.Unlock()
	first := time.Duration(0)
	for i := len(c.answers) - 1; i >= 0 && c.answers[i].at.Sub(moment) > onItsWay; i-- {
		first = c.answers[i].at.Sub(moment)
	}
	return first
}

func (c *load) acknowledge(f acknowledgement) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledged = f
}

// readAt asks one broker about the most recently acknowledged grant. The broker may be unavailable, but must not give a
// stale answer.
func (c *load) readAt(at string) {
	c.mu.Lock()
	known := c.acknowledged
	sent := time.Now()
	c.mu.Unlock()
	if known.grant == "" {
		return
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	grant, err := c.eachBroker[at].Grant(ctx, string(known.grant))
	switch {
	case broker.KindOf(err) == broker.Unavailable || c.t.Context().Err() != nil:
		return
	case err != nil:
		c.t.Errorf("%s does not know %s, which was acknowledged: %v", at, known.grant, err)
	case known.ended && (grant.Phase == broker.PhaseActive || grant.Phase == broker.PhaseWaiting):
		c.t.Errorf("%s says that %s is %s, and its end was acknowledged", at, known.grant, grant.Phase)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads[at] = append(c.reads[at], sent)
}

// watch saves the heartbeats from one broker's stream, and reconnects whenever the stream ends.
func (c *load) watch(stop <-chan struct{}, at string) {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	go func() {
		select {
		case <-stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	pause := time.NewTicker(requestEvery())
	defer pause.Stop()
	var after *uint64
	for ctx.Err() == nil {
		stream, err := c.eachBroker[at].Watch(ctx, after)
		if err == nil {
			c.readBeats(stream, at)
			after = stream.Position()
			stream.Close()
		}
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
	}
}

func (c *load) readBeats(stream *api.Stream, at string) {
	for {
		frame, err := stream.Next()
		if err != nil {
			return
		}
		if frame.Beat != 0 && frame.Index != nil {
			c.mu.Lock()
			c.beats = append(c.beats, receivedBeat{at, frame.Beat, *frame.Index})
			c.mu.Unlock()
		}
	}
}

// readsAnsweredAfter counts the answered reads that were sent to a broker after a time.
func (c *load) readsAnsweredAfter(at string, moment time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for _, sent := range c.reads[at] {
		if sent.After(moment) {
			n++
		}
	}
	return n
}

// counts returns how many messages were accepted and refused.
func (c *load) counts() (accepted, refused int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.answers {
		if k.refused == nil {
			accepted++
		} else {
			refused++
		}
	}
	return accepted, refused
}
