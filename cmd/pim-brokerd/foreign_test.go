package main

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// onlyBrokerKeysSpeakRaft connects to a follower with Raft's protocol and every kind of key. It checks that only
// another broker's key is accepted.
func onlyBrokerKeysSpeakRaft(t *testing.T, r *testCluster) {
	follower := r.follower()
	address := r.brokers[follower].address
	pins := []statement.Key{r.deployment.Chain.Current().Brokers[follower].Identity}
	broker := func(name statement.BrokerName) crypto.Signer {
		id, err := readIdentity(filepath.Join(r.brokers[name].dir, identityFile))
		r.must(err)
		return id.private
	}
	person, _ := brokertest.PrivateKey(t)
	for name, try := range map[string]struct {
		key    crypto.Signer
		enters bool
	}{
		"another broker's key":   {broker(r.leader()), true},
		"an enrolled host's key": {r.host, false},
		"a person's key":         {person, false},
		"no key":                 {nil, false},
	} {
		var own *tls.Certificate
		if try.key != nil {
			certificate, err := api.SelfSigned(rand.Reader, try.key)
			r.must(err)
			own = &certificate
		}
		wait := waitTimeout // a refused connection is closed well before this
		if try.enters {
			wait = 500 * time.Millisecond
		}
		if entered := isAccepted(address, api.ClientTLS(api.ProtocolRaft, pins, own), wait); entered != try.enters {
			t.Errorf("%s: entered is %t", name, entered)
		}
	}
}

// isAccepted reports whether the server keeps a new TLS connection open for the duration wait, instead of closing it.
func isAccepted(address string, config *tls.Config, wait time.Duration) bool {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: waitTimeout}, "tcp", address, config)
	if err != nil {
		return false
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return false
	}
	_, err = conn.Read(make([]byte, 1))
	timeout, is := err.(interface{ Timeout() bool })
	return is && timeout.Timeout()
}

// brokersRefuseAnUnlistedServer kills a broker, and listens at its address with a key that the policy does not list. It
// checks that the other brokers connect but send nothing.
func brokersRefuseAnUnlistedServer(t *testing.T, r *testCluster) {
	victim := r.follower()
	r.kill(victim)
	private, _ := brokertest.PrivateKey(t)
	own, err := api.SelfSigned(rand.Reader, private)
	r.must(err)
	listener, err := net.Listen("tcp", r.brokers[victim].address)
	r.must(err)
	defer listener.Close()
	var came, spoke atomic.Int32
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			came.Add(1)
			go func() {
				defer conn.Close()
				secure := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{own},
					NextProtos: []string{api.ProtocolRaft, api.ProtocolHTTP}, MinVersion: tls.VersionTLS13})
				if n, _ := secure.Read(make([]byte, 100)); n > 0 {
					spoke.Add(1)
				}
			}()
		}
	}()
	for range 5 {
		_, err := r.submit(r.as("alice"), r.newRequest("alice"))
		r.must(err)
	}
	r.waitFor("the others try the false broker", func() bool { return came.Load() > 3 })
	if spoke.Load() != 0 {
		t.Errorf("%d of %d connections said something to a false broker", spoke.Load(), came.Load())
	}
}

// unlistedBrokerIsRefused removes a broker from the policy. It checks that the leader then refuses that broker's key,
// both for reading events and for Raft.
func unlistedBrokerIsRefused(t *testing.T, r *testCluster) {
	gone := r.follower()
	calls := r.peerClient(gone)
	leader := r.deployment.Chain.Current().Brokers[r.leader()]
	if _, err := calls.Events(t.Context(), leader, 0); err != nil {
		t.Fatalf("before: %v", err)
	}
	doc := r.deployment.Chain.Next(*r.deployment.Chain.Current(), r.deployment.Chain.Current().Expires)
	doc.Brokers = map[statement.BrokerName]policy.Broker{}
	for name, listed := range r.deployment.Chain.Current().Brokers {
		if name != gone {
			doc.Brokers[name] = listed
		}
	}
	_, err := r.submit(r.as("dave"), r.deployment.SignPolicy(doc, "dave"))
	r.must(err)
	if events, err := calls.Events(t.Context(), leader, 0); err == nil {
		t.Errorf("it was shown %d events", len(events))
	}
	id, err := readIdentity(filepath.Join(r.brokers[gone].dir, identityFile))
	r.must(err)
	own, err := api.SelfSigned(rand.Reader, id.private)
	r.must(err)
	if said := refusalMessage(t, leader.Address,
		api.ClientTLS(api.ProtocolRaft, []statement.Key{leader.Identity}, &own), string(gone)); !strings.HasPrefix(said,
		fmt.Sprintf("policy revision %d does not list broker %s", doc.Revision, gone)) {
		t.Errorf("greeting again, it hears %q", said)
	}
}

// refusalMessage sends a broker's Raft greeting, and returns the message with which it is refused. It returns "" if
// the answer is not a refusal.
func refusalMessage(t *testing.T, address string, config *tls.Config, id string) string {
	t.Helper()
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: waitTimeout}, "tcp", address, config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	said := append(bytes.Repeat([]byte{1}, 32), strings.Repeat("7", 32)...)
	if _, err := conn.Write(append(append(said, byte(len(id))), id...)); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(conn)
	if err != nil || len(answer) < 65 || !bytes.Equal(answer[:32], make([]byte, 32)) {
		return ""
	}
	return string(answer[65:])
}

// slowClientsStopNobody holds many stalled connections open to each broker, and checks that users are still served.
func slowClientsStopNobody(t *testing.T, r *testCluster) {
	var besieging []net.Conn
	var pins []statement.Key
	for _, listed := range r.deployment.Chain.Current().Brokers {
		pins = append(pins, listed.Identity)
	}
	secure := api.ClientTLS(api.ProtocolHTTP, pins, nil)
	for _, name := range r.names {
		for i := range 60 {
			conn, err := net.Dial("tcp", r.brokers[name].address)
			r.must(err)
			besieging = append(besieging, conn)
			if i%3 == 0 { // the other connections never start the TLS handshake
				slow := tls.Client(conn, secure)
				r.must(slow.Handshake())
				_, err = io.WriteString(slow, "POST /v1/statements HTTP/1.1\r\nHost: b\r\nContent-Length: "+
					"90000\r\n\r\n{")
				r.must(err)
			}
		}
	}
	defer func() {
		for _, conn := range besieging {
			conn.Close()
		}
	}()
	huge := &http.Client{Transport: &http.Transport{TLSClientConfig: secure}, Timeout: 10 * time.Second}
	for _, name := range r.names {
		response, err := huge.Post("https://"+r.brokers[name].address+"/v1/statements", "application/json",
			strings.NewReader(strings.Repeat("x", 1<<20)))
		if err == nil && response.StatusCode < 400 {
			t.Errorf("%s took a megabyte: %d", name, response.StatusCode)
		}
	}
	for range 10 {
		_, err := r.submit(r.as("erin"), r.newRequest("erin"))
		r.must(err)
	}
}
