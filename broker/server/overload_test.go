package server

import (
	"crypto/rand"
	"crypto/tls"
	"maps"
	"net"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// setProcessors sets the number of processors that determines how fast the hosts' queue admits connections. With 0, it
// admits none.
func (s *testBroker) setProcessors(n float64) {
	q := s.listener.hosts
	q.mu.Lock()
	defer q.mu.Unlock()
	q.processors = n
	q.left = 0
}

// readNotifier signals when its first read has returned.
type readNotifier struct {
	net.Conn
	read chan struct{}
}

func (c readNotifier) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	select {
	case c.read <- struct{}{}:
	default:
	}
	return n, err
}

// queuedHost starts a handshake with a plain TLS client, and returns at the broker's first byte.
func (s *testBroker) queuedHost() (*net.TCPConn, <-chan error) {
	conn, err := net.Dial("tcp", s.address)
	s.must(err)
	s.t.Cleanup(func() { conn.Close() })
	config := s.clientTLS(api.ProtocolHTTP, nil)
	config.NextProtos = append(config.NextProtos, api.ProtocolHost)
	notifier := readNotifier{conn, make(chan struct{}, 1)}
	done := make(chan error, 1)
	go func() { done <- tls.Client(notifier, config).Handshake() }()
	<-notifier.read
	return conn.(*net.TCPConn), done
}

func (s *testBroker) clientTLS(protocol string, own *tls.Certificate) *tls.Config {
	return api.ClientTLS(protocol, []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}, own)
}

// fill takes all slots, until empty is called.
func fill(slots chan struct{}) (empty func()) {
	for range cap(slots) {
		slots <- struct{}{}
	}
	return func() {
		for range cap(slots) {
			<-slots
		}
	}
}

// Each step exhausts one more limit. That kind of work is turned away and counted, and the next kind still succeeds.
func TestOverloadedBrokerShedsLoadInPriorityOrderAndRecovers(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.slotWait = 200 * time.Millisecond })
	want := map[string]uint64{}
	isShed := func(work string, err error) {
		t.Helper()
		got := s.server.Shed()
		maps.Copy(got, s.listener.Shed())
		maps.DeleteFunc(got, func(_ string, count uint64) bool { return count == 0 })
		want[work]++
		if err == nil || !maps.Equal(got, want) {
			t.Fatalf("%s: error %v; shed %v, want %v", work, err, got, want)
		}
	}
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	host := s.hostClient("db1")
	user := s.clientOf("")
	s.must(host.Health(t.Context()))
	submit := func(from *api.Client, proof statement.Proof) error {
		_, err := from.Submit(t.Context(), proof)
		return err
	}
	report := statement.Report{Head: s.deployment.Head(statement.KindReport, ""), Sequence: 1, What: statement.CommandRan,
		Grant: string(grant), Service: "sudo", Account: "postgres", At: brokertest.Now(), Command: "id"}
	report.Host = "db1"
	signer, err := ssh.NewSignerFromSigner(s.hosts["db1"])
	s.must(err)
	signed := func(r statement.Report) statement.Proof {
		proof, err := statement.Sign(r, signer)
		s.must(err)
		return proof
	}

	s.setProcessors(0)
	_, patient := s.queuedHost()
	leaving, left := s.queuedHost()
	s.must(leaving.CloseWrite())
	isShed("host_connection", <-left)

	freeBatches := fill(s.server.batches.open.All)
	isShed("report_batch", submit(host, signed(brokertest.Batch(report))))
	s.must(submit(host, signed(report)))
	report.Sequence++

	freeReports := fill(s.server.reporting.All)
	isShed("report", submit(host, signed(report)))
	s.must(user.Health(t.Context()))

	freeHandshakes := fill(s.listener.handshakes.slots)
	isShed("user_connection", s.clientOf("").Health(t.Context()))
	revocation := s.endOf("bob", grant, statement.Revoke)
	s.must(submit(user, revocation))

	freeMessages := fill(s.server.submissionSlots.All)
	isShed("message", submit(user, revocation))
	own, err := api.SelfSigned(rand.Reader, s.deployment.BrokerKey)
	s.must(err)
	peer, err := tls.Dial("tcp", s.address, s.clientTLS(api.ProtocolRaft, &own))
	s.must(err)
	peer.Close()

	if len(patient) > 0 {
		t.Fatalf("a host did not wait for its turn: %v", <-patient)
	}
	freeMessages()
	freeHandshakes()
	freeReports()
	freeBatches()
	s.setProcessors(1)
	s.must(<-patient)
	s.must(submit(s.hostClient("db1"), signed(brokertest.Batch(report))))
	s.mustSubmit(revocation)
}
