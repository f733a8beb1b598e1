package server

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"log/slog"
	"net"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/mailbox"
	"pim-ssh/broker/server/publish"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cluster"
	"pim-ssh/cluster/nodetest"
)

// testBroker is a complete broker on a loopback port, with raft, TLS and the API. Its deployment has every private key.
type testBroker struct {
	t          testing.TB
	deployment *brokertest.Deployment
	node       *cluster.Node
	server     *Server
	publisher  *publish.Publisher // runs only when a test calls it
	listener   *Listener
	address    string
	hosts      map[statement.HostName]ed25519.PrivateKey
	reports    map[statement.HostName]uint64
}

// newTestBroker starts a broker at which db1 and web1 are enrolled. edit changes the first policy, and adjust changes
// the server before it starts. Both may be nil.
func newTestBroker(t testing.TB, edit func(*policy.Document), adjust func(*Server, *Listener)) *testBroker {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &testBroker{t: t, address: listener.Addr().String(), hosts: map[statement.HostName]ed25519.PrivateKey{},
		reports: map[statement.HostName]uint64{}}
	s.deployment = brokertest.New(t, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Address = s.address
		doc.Brokers["b1"] = b1
		if edit != nil {
			edit(doc)
		}
	})
	s.openNode(listener)
	s.publisher = &publish.Publisher{Dir: t.TempDir(), Key: s.deployment.LogKey, Events: s.node, Bundles: s.node,
		Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	store, err := recordingstore.Open(recordingstore.Config{Dir: t.TempDir(), Now: brokertest.Now, Log: s.publisher.Log})
	s.must(err)
	s.server = New(Config{Chunks: store, Cluster: s.node, CA: s.deployment.CA, Seal: signtest.Unsealer(s.deployment.BrokerKey),
		Identity: s.deployment.Chain.Current().Brokers["b1"].Identity, AuditLog: s.publisher.Read,
		Mailboxes: mailbox.Open(t.TempDir()), Member: soleMember{s.node}, Now: brokertest.Now, Random: rand.Reader,
		Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if adjust != nil {
		adjust(s.server, s.listener)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 2)
	go func() { ended <- s.listener.Run(ctx) }()
	go func() { ended <- s.server.Serve(ctx, s.listener.HTTP()) }()
	t.Cleanup(func() {
		cancel()
		for range cap(ended) {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
		if err := s.node.Close(); err != nil {
			t.Error(err)
		}
	})
	s.enrol("db1", "db")
	s.enrol("web1", "web")
	return s
}

func (s *testBroker) openNode(listener net.Listener) {
	s.t.Helper()
	own, err := api.SelfSigned(rand.Reader, s.deployment.BrokerKey)
	s.must(err)
	s.listener = NewListener(listener, api.ServerTLS(own, func() []statement.Key {
		return []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}
	}), slog.New(slog.DiscardHandler))
	var config cluster.Config
	config.Network.Listener = s.listener.Raft()
	// The listener accepts only b1's key, so every peer is b1.
	config.Network.Identify = func(net.Conn) (statement.BrokerName, error) { return "b1", nil }
	s.node = nodetest.Start(s.deployment, config)
}

// soleMember is b1 as the only member of its cluster.
type soleMember struct{ *cluster.Node }

// Self returns b1's status.
func (a soleMember) Self() api.PeerStatus {
	output := api.PeerStatus{Name: "b1", Disk: a.Disk(), Rules: event.Rules, Version: "test", Now: brokertest.Now()}
	listed := a.Chain().Current().Brokers["b1"]
	output.Identity = listed.Identity
	output.Log = listed.Log
	_ = a.ReadStale(func(state *fsm.State) { output.Events = state.Index() })
	return output
}

// Seats returns the raft node's seats.
func (a soleMember) Seats() []Seat {
	var same []Seat
	for _, seat := range a.Node.Seats() {
		same = append(same, Seat(seat))
	}
	return same
}

func (s *testBroker) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// reader returns an api.Reader that signs API reads as the given user.
func (s *testBroker) reader(person statement.Person) *api.Reader {
	return &api.Reader{Person: person, Deployment: s.deployment.Chain.Deployment(), Policy: func() statement.PolicyRef {
		return s.deployment.Chain.Ref()
	},
		Signer: s.deployment.Keys[person], Now: brokertest.Now, Random: rand.Reader}
}

// clientOf returns a client that reads as the given user, or without credentials if the name is empty.
func (s *testBroker) clientOf(person statement.Person) *api.Client {
	config := api.Config{Policy: s.deployment.Chain.Current()}
	if person != "" {
		config.Reader = s.reader(person)
	}
	return s.client(config)
}

// hostClient returns a client with the TLS key of an enrolled host.
func (s *testBroker) hostClient(name statement.HostName) *api.Client {
	return s.client(api.Config{Policy: s.deployment.Chain.Current(), Identity: s.hosts[name]})
}

// watchAsHost opens the stream of a host that sends no states.
func watchAsHost(ctx context.Context, host *api.Client, after *uint64) (*api.Stream, error) {
	return host.WatchAsHost(ctx, after, new(hoststate.Feed))
}

func (s *testBroker) client(config api.Config) *api.Client {
	s.t.Helper()
	client, err := api.NewClient(config)
	s.must(err)
	s.t.Cleanup(client.Close)
	return client
}

// mustSubmit submits a message, and fails the test if it is refused.
func (s *testBroker) mustSubmit(p statement.Proof) api.Answer {
	s.t.Helper()
	answer, err := s.clientOf("").Submit(s.t.Context(), p)
	s.must(err)
	return answer
}

// mustRefuse submits a message, and checks that it is refused with this kind of error.
func (s *testBroker) mustRefuse(p statement.Proof, kind broker.Kind) {
	s.t.Helper()
	if _, err := s.clientOf("").Submit(s.t.Context(), p); broker.KindOf(err) != kind {
		s.t.Errorf("got %v, want %s", err, kind)
	}
}

// events returns the number of events in the audit log.
func (s *testBroker) events() (index uint64) {
	s.t.Helper()
	s.must(s.node.ReadLinearizable(s.t.Context(), func(state *fsm.State) { index = state.Index() }))
	return index
}

func (s *testBroker) enrol(name statement.HostName, tier string) {
	s.t.Helper()
	private, identity := brokertest.PrivateKey(s.t)
	s.mustSubmit(s.deployment.Enrolment(name, tier, identity))
	s.hosts[name] = private
}

// refusalReport returns a host's signed report that it refused a session.
func (s *testBroker) refusalReport(name statement.HostName, key ed25519.PrivateKey) statement.Proof {
	s.t.Helper()
	signer, err := ssh.NewSignerFromSigner(key)
	s.must(err)
	head := s.deployment.Head(statement.KindReport, "")
	head.Host = name
	s.reports[name]++
	p, err := statement.Sign(statement.Report{Head: head, Sequence: s.reports[name], What: statement.SessionRefused,
		Service: "sshd",
		Account: "postgres", At: brokertest.Now(), Why: "no grant"}, signer)
	s.must(err)
	return p
}

// grant files a request and its approvals, and returns the grant's id.
func (s *testBroker) grant(person statement.Person, role statement.RoleName, host statement.HostName, key ssh.Signer,
	approvers ...statement.Person) broker.GrantID {
	s.t.Helper()
	ask := s.deployment.SignRequest(person, role, host, 3600, key, nil)
	answer := s.mustSubmit(ask)
	for _, approver := range approvers {
		answer = s.mustSubmit(s.deployment.Approve(approver, ask, nil))
	}
	if answer.Grant == nil {
		s.t.Fatalf("no grant: %+v", answer)
	}
	return *answer.Grant
}

// endOf returns a user's signed message that ends a grant.
func (s *testBroker) endOf(person statement.Person, grant broker.GrantID, how statement.How) statement.Proof {
	return s.deployment.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, person), Grant: string(grant),
		How: how}, person)
}

// frames reads the next n frames of a stream. It skips heartbeats and key blocks, and unpacks policy revisions.
func (s *testBroker) frames(stream *api.Stream, n int) []watch.Frame {
	s.t.Helper()
	var frames []watch.Frame
	for len(frames) < n {
		frame, err := stream.Next()
		s.must(err)
		if frame.Policy != nil {
			frame.Policy = new(s.deployment.Chain.Whole(*frame.Policy))
		}
		if frame.Beat == 0 && frame.Blocks == nil {
			frames = append(frames, frame)
		}
	}
	return frames
}

// dial opens a TLS connection to the broker.
func (s *testBroker) dial(config *tls.Config) (*tls.Conn, error) {
	dialer := &net.Dialer{Timeout: 5 * time.Second}
	return tls.DialWithDialer(dialer, "tcp", s.address, config)
}
