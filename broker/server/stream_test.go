package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// TestAuditorStreamResumesWithoutGapsOrDuplicates closes the stream after each event while the log grows. Each event
// must come once.
func TestAuditorStreamResumesWithoutGapsOrDuplicates(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.grant("erin", "web-deploy", "web1", brokertest.Key(t))
	total := s.events()
	var position *uint64
	for index := range total {
		stream, err := s.clientOf("frank").Watch(t.Context(), position)
		s.must(err)
		frame := s.frames(stream, 1)[0]
		leaf, err := event.Encode(s.event(index))
		s.must(err)
		if *frame.Index != index || string(frame.Event) != string(leaf) {
			t.Fatalf("got event %d %s, want %d %s", *frame.Index, frame.Event, index, leaf)
		}
		position = stream.Position()
		stream.Close()
		if index%4 == 0 {
			s.clientOf("").Submit(t.Context(), s.deployment.SignRequest("mallory", "root", "db1", 60, brokertest.Key(t), nil))
		}
	}
	stream, err := s.clientOf("frank").Watch(t.Context(), position)
	s.must(err)
	if frame := s.frames(stream, 1)[0]; *frame.Index != total {
		t.Errorf("then event %d, want %d", *frame.Index, total)
	}
}

// TestUserStreamContainsOnlyEventsConcerningThatUser compares the streams of several people with the log.
func TestUserStreamContainsOnlyEventsConcerningThatUser(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.grant("erin", "web-deploy", "web1", brokertest.Key(t))
	s.mustSubmit(s.endOf("dave", grant, statement.Revoke))
	s.mustRefuse(s.deployment.SignRequest("mallory", "root", "db1", 60, brokertest.Key(t), nil), broker.Missing)
	kinds := func(person statement.Person, after *uint64) (kinds []broker.EventKind) {
		stream, err := s.clientOf(person).Watch(t.Context(), after)
		s.must(err)
		defer stream.Close()
		for {
			frame, err := stream.Next()
			s.must(err)
			if frame.Beat != 0 {
				return kinds
			}
			event, err := event.Decode(frame.Event)
			s.must(err)
			kinds = append(kinds, event.Head().Kind)
		}
	}
	alices := []broker.EventKind{"RequestFiled", "DecisionFiled", "RequestApproved", "GrantOpened", "CertificateIssued",
		"GrantRevoked"}
	if diff := cmp.Diff(alices, kinds("alice", nil)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]broker.EventKind{"StatementRefused"}, kinds("mallory", nil)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]broker.EventKind{"DecisionFiled"}, kinds("bob", nil)); diff != "" {
		t.Error(diff)
	}
	late := s.events() - 3 // the revocation and mallory's refusal are still to come
	if diff := cmp.Diff([]broker.EventKind{"GrantRevoked"}, kinds("alice", &late)); diff != "" {
		t.Error(diff)
	}
}

// An approval that comes after the denial is in the audit log, and would complete a proof of the grant.
func TestHostStreamIncludesDenials(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	before := s.events() - 1
	request := s.deployment.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), nil)
	s.mustSubmit(request)
	s.mustSubmit(s.deployment.Approve("bob", request, func(d *statement.Decision) { d.Verdict = statement.Deny }))
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	for policies, after := range []*uint64{&before, nil} {
		stream, err := watchAsHost(t.Context(), s.hostClient("db1"), after)
		s.must(err)
		if frame := s.frames(stream, policies+1)[policies]; frame.Ended == nil || frame.Ended.Request != request.Hash() {
			t.Errorf("got %+v, want the denial", frame)
		}
	}
}

// TestHostStreamDeliversPoliciesGrantProofsAndRevocations follows db1 through a grant, its revocation, a withdrawal and
// a policy, and then starts again like a host that lost its disk.
func TestHostStreamDeliversPoliciesGrantProofsAndRevocations(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	stream, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	opening := s.frames(stream, 1)[0]
	if opening.Policy == nil || opening.Policy.Hash() != s.deployment.Chain.Deployment() || opening.Index != nil {
		t.Fatalf("it starts with %+v, want the first policy and no index", opening)
	}
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.grant("alice", "web-deploy", "web1", brokertest.Key(t))
	opened := s.frames(stream, 1)[0]
	if opened.Dossier == nil || opened.Dossier.Stem() != grant.Stem() {
		t.Fatalf("got %+v, want the dossier of %s", opened, grant)
	}
	db1 := broker.Host{Name: "db1", Labels: map[string]string{"tier": "db"}}
	if g, err := broker.Prove(s.deployment.Chain, *opened.Dossier); err != nil || g.LiveOn(db1, brokertest.Now()) != nil {
		t.Errorf("it gives no access on db1: %+v, %v", g, err)
	}
	s.mustSubmit(s.endOf("bob", grant, statement.Revoke))
	ended := s.frames(stream, 1)[0]
	if ended.Ended == nil || ended.Ended.How != broker.EndedByRevoke ||
		broker.StemOf(ended.Ended.Request) != grant.Stem() {
		t.Fatalf("got %+v, want the end of %s", ended, grant)
	}
	ask := s.deployment.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), nil)
	withdrawn := s.mustSubmit(ask)
	s.mustSubmit(s.deployment.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, "alice"),
		Request: string(withdrawn.Request), How: statement.Withdraw}, "alice"))
	if frame := s.frames(stream, 1)[0]; frame.Ended == nil || frame.Ended.How != broker.EndedByWithdraw ||
		frame.Ended.Request != ask.Hash() {
		t.Fatalf("got %+v, want the withdrawal", frame)
	}
	s.removeKey("mallory", "none of hers")
	if frame := s.frames(stream, 1)[0]; frame.Policy == nil || frame.Policy.Hash() != s.deployment.Chain.Ref().Hash {
		t.Fatalf("got %+v, want the new policy", frame)
	}

	unknown := s.events() + 7
	again, err := watchAsHost(t.Context(), s.hostClient("db1"), &unknown)
	s.must(err)
	whole := s.frames(again, 4)
	if whole[0].Policy == nil || whole[1].Policy == nil || whole[2].Dossier == nil || whole[2].Dossier.Ended == nil ||
		whole[3].Ended == nil {
		t.Errorf("starting over: %+v, want both policies, the ended dossier and the withdrawal", whole)
	}
	beat, err := again.Next()
	s.must(err)
	if beat.Beat == 0 || *beat.Index != s.events()-1 {
		t.Errorf("then %+v, want a beat at %d", beat, s.events()-1)
	}
}

// TestHostStreamResumesWithoutGapsOrDuplicates closes the stream after each frame.
func TestHostStreamResumesWithoutGapsOrDuplicates(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	start := s.events() - 1
	var want []broker.Stem
	for range 5 {
		grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
		want = append(want, grant.Stem())
		s.mustSubmit(s.endOf("alice", grant, statement.Return))
	}
	position := &start
	for i, stem := range want {
		for _, what := range []string{"dossier", "end"} {
			stream, err := watchAsHost(t.Context(), s.hostClient("db1"), position)
			s.must(err)
			frame := s.frames(stream, 1)[0]
			got := broker.Stem("")
			switch {
			case frame.Dossier != nil && what == "dossier":
				got = frame.Dossier.Stem()
			case frame.Ended != nil && what == "end":
				got = broker.StemOf(frame.Ended.Request)
			}
			if got != stem {
				t.Fatalf("frame %d: got %+v, want the %s of %s", i, frame, what, stem)
			}
			position = stream.Position()
			stream.Close()
		}
	}
}

// TestStreamEndsWhenTheReaderLosesAccess replaces erin's key while she watches.
func TestStreamEndsWhenTheReaderLosesAccess(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	stream, err := s.clientOf("erin").Watch(t.Context(), nil)
	s.must(err)
	if frame, err := stream.Next(); err != nil || frame.Beat == 0 {
		t.Fatalf("%+v, %v", frame, err)
	}
	hers := signtest.Public(s.deployment.Keys["erin"])
	s.deployment.Keys["erin"] = brokertest.Key(t)
	s.revise(func(d *policy.Document) {
		entry := d.People["erin"]
		entry.Keys = []statement.Key{signtest.Public(s.deployment.Keys["erin"])}
		d.People["erin"] = entry
	})
	if frame, err := stream.Next(); err == nil {
		t.Errorf("the stream of %s goes on: %+v", hers.Fingerprint(), frame)
	}
}

// TestStreamsPerReaderAreLimited opens one stream more than allowed.
func TestStreamsPerReaderAreLimited(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	client := s.clientOf("alice")
	for range watchersPerName {
		stream, err := client.Watch(t.Context(), nil)
		s.must(err)
		defer stream.Close()
	}
	if _, err := client.Watch(t.Context(), nil); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("one more: %v", err)
	}
	stream, err := s.clientOf("bob").Watch(t.Context(), nil)
	s.must(err)
	stream.Close()
}

// TestSlowReaderIsDisconnected opens a stream and reads nothing while the log outgrows every buffer on the way.
func TestSlowReaderIsDisconnected(t *testing.T) {
	t.Parallel() // it waits
	s := newTestBroker(t, nil, func(server *Server, front *Listener) {
		server.frameTimeout = 300 * time.Millisecond
		front.inner = smallBuffers{front.inner}
	})
	conn := s.rawWatch("frank")
	defer conn.Close()
	long := make([]byte, 900)
	for i := range long {
		long[i] = 'x'
	}
	deadline := time.After(60 * time.Second)
	for s.openStreams() > 0 {
		select {
		case <-deadline:
			t.Fatal("the stream is still open")
		default:
		}
		for range 40 {
			ask := s.deployment.SignRequest("mallory", "root", "db1", 60, brokertest.Key(t), func(r *statement.Request) {
				r.Reason = string(long)
			})
			s.clientOf("").Submit(t.Context(), ask)
		}
	}
}

// smallBuffers is a listener whose connections buffer little of what they send.
type smallBuffers struct{ net.Listener }

func (n smallBuffers) Accept() (net.Conn, error) {
	conn, err := n.Listener.Accept()
	if tcp, is := conn.(*net.TCPConn); is && err == nil {
		err = tcp.SetWriteBuffer(4 << 10)
	}
	return conn, err
}

// openStreams returns the number of open streams.
func (s *testBroker) openStreams() int {
	return s.server.streams.all.Total()
}

// rawWatch opens a user's stream on a connection with small buffers. It reads the status line and nothing more.
func (s *testBroker) rawWatch(person statement.Person) *tls.Conn {
	s.t.Helper()
	pins := []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}
	conn, err := s.dial(api.ClientTLS(api.ProtocolHTTP, pins, nil))
	s.must(err)
	s.must(conn.NetConn().(*net.TCPConn).SetReadBuffer(4 << 10))
	header, err := s.reader(person).Sign(http.MethodGet, "/v1/watch")
	s.must(err)
	fmt.Fprintf(conn, "GET /v1/watch HTTP/1.1\r\nHost: b1\r\n%s: %s\r\n\r\n", api.HeaderProof,
		header.Get(api.HeaderProof))
	line, err := bufio.NewReader(io.LimitReader(conn, 64)).ReadString('\n')
	if err != nil || line != "HTTP/1.1 200 OK\r\n" {
		s.t.Fatalf("got the status line %q and the error %v, want 200 OK", line, err)
	}
	return conn
}

// viewHook calls onView during each linearizable read.
type viewHook struct {
	Cluster
	onView func()
}

func (c viewHook) ReadLinearizable(ctx context.Context, fn func(*fsm.State)) error {
	return c.Cluster.ReadLinearizable(ctx, func(state *fsm.State) { c.onView(); fn(state) })
}

func (c viewHook) ReadLinearizableForHost(ctx context.Context, fn func(*fsm.State)) error {
	return c.Cluster.ReadLinearizableForHost(ctx, func(state *fsm.State) { c.onView(); fn(state) })
}

// hostReads counts the reads that wait in the hosts' queue.
type hostReads struct {
	Cluster
	count atomic.Int32
}

func (c *hostReads) ReadLinearizableForHost(ctx context.Context, fn func(*fsm.State)) error {
	c.count.Add(1)
	return c.Cluster.ReadLinearizableForHost(ctx, fn)
}

func TestOnlyHostsHaveToQueueWhenTheyOpenAnEventStream(t *testing.T) {
	reads := &hostReads{}
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) {
		reads.Cluster = server.cluster
		server.cluster = reads
	})
	after := s.events() - 1
	s.grant("alice", "web-deploy", "web1", brokertest.Key(t))
	queued := func(stream *api.Stream, err error) bool {
		s.must(err)
		defer stream.Close()
		s.frames(stream, 1)
		return reads.count.Load() > 0
	}
	if queued(s.client(api.Config{Policy: s.deployment.Chain.Current(), Reader: s.reader("alice")}).Watch(t.Context(), &after)) {
		t.Error("a user waits behind hosts")
	}
	if !queued(watchAsHost(t.Context(), s.hostClient("web1"), &after)) {
		t.Error("a host waits ahead of users")
	}
}

// mallory opens a stream in alice's name. Until the broker has verified whose it is, it must not count towards alice's
// few streams.
func TestThreat_ForgedStreamDoesNotCountAgainstVictimsLimit(t *testing.T) {
	taken := 0
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) {
		server.cluster = viewHook{server.cluster, func() {
			taken += server.streams.all.Total()
		}}
	})
	forged := s.reader("alice")
	forged.Signer = s.deployment.Keys["mallory"]
	client := s.client(api.Config{Policy: s.deployment.Chain.Current(), Reader: forged})
	if _, err := client.Watch(t.Context(), nil); broker.KindOf(err) != broker.Denied {
		t.Errorf("mallory as alice: %v", err)
	}
	if taken != 0 {
		t.Errorf("%d streams were counted meanwhile", taken)
	}
}

// The broker is stopped for a minute right after it has looked at the state, as SIGSTOP may. The beat that follows must
// not be newer than that look.
func TestHeartbeatTimestampIsNoNewerThanTheStateThatItDescribes(t *testing.T) {
	var frozen atomic.Int64
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) {
		server.now = func() statement.Time { return brokertest.Now() + statement.Time(frozen.Load()) }
		server.cluster = viewHook{server.cluster, func() { frozen.Add(60) }}
	})
	before := brokertest.Now() + statement.Time(frozen.Load())
	stream, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	defer stream.Close()
	for {
		frame, err := stream.Next()
		s.must(err)
		if frame.Beat == 0 {
			continue
		}
		// The state is viewed once to check access, and a second time, after that, for the beat.
		if newest := before + 60 + 5; frame.Beat > newest {
			t.Errorf("the beat says %s, %d s after the state that it stands for", frame.Beat, frame.Beat-newest)
		}
		return
	}
}

// laggingCluster returns no events for a while, as on a broker that is behind.
type laggingCluster struct {
	Cluster
	empty atomic.Int32 // the number of calls that will still return nothing
}

func (c *laggingCluster) Events(index uint64, limit int) ([][]byte, <-chan struct{}, error) {
	if c.empty.Add(-1) >= 0 {
		grown := make(chan struct{})
		close(grown)
		return nil, grown, nil
	}
	return c.Cluster.Events(index, limit)
}

// A broker that is behind must not send a beat before the revocation: the host would take it as proof that nothing has
// ended.
func TestLaggingBrokerSendsARevocationBeforeItsNextHeartbeat(t *testing.T) {
	behind := &laggingCluster{}
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) {
		behind.Cluster = server.cluster
		server.cluster = behind
	})
	grant := s.grant("alice", "web-deploy", "web1", s.deployment.Keys["alice"])
	before := s.events() - 1
	s.mustSubmit(s.deployment.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, "dave"),
		Grant: string(grant), How: statement.Revoke}, "dave"))
	behind.empty.Store(3)
	stream, err := watchAsHost(t.Context(), s.hostClient("web1"), &before)
	s.must(err)
	defer stream.Close()
	frame, err := stream.Next()
	s.must(err)
	if frame.Ended == nil {
		t.Errorf("the revocation was acknowledged, but first the host gets %+v", frame)
	}
}
