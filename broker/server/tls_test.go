package server

import (
	"crypto/rand"
	"crypto/tls"
	"io"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestClientRefusesAnUnlistedBroker(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	doc := *s.deployment.Chain.Current()
	b1 := doc.Brokers["b1"]
	b1.Identity = signtest.Public(brokertest.Key(t))
	doc.Brokers = map[statement.BrokerName]policy.Broker{"b1": b1}
	client := s.client(api.Config{Policy: &doc, Reader: s.reader("alice")})
	if who, err := client.Whoami(t.Context()); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("got %+v, %v; want no broker it believes", who, err)
	}
	if _, err := client.Submit(t.Context(), s.deployment.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(t),
		nil)); err == nil {
		t.Error("a statement went to an unlisted broker")
	}
}

// In TLS 1.3 a client learns of a refusal only after its own Finished, so each attempt also reads.
func TestOnlyABrokersKeyCanOpenARaftConnectionOverTLS(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	pins := []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}
	own := func(name string) *tls.Certificate {
		key := s.hosts["db1"]
		switch name {
		case "broker":
			key = s.deployment.BrokerKey
		case "stranger":
			key, _ = brokertest.PrivateKey(t)
		case "":
			return nil
		}
		certificate, err := api.SelfSigned(rand.Reader, key)
		s.must(err)
		return &certificate
	}
	for name, try := range map[string]struct {
		config *tls.Config
		enters bool
	}{
		"a broker's key speaks raft":       {api.ClientTLS(api.ProtocolRaft, pins, own("broker")), true},
		"a host's key never speaks raft":   {api.ClientTLS(api.ProtocolRaft, pins, own("host")), false},
		"a stranger never speaks raft":     {api.ClientTLS(api.ProtocolRaft, pins, own("stranger")), false},
		"nobody speaks raft without a key": {api.ClientTLS(api.ProtocolRaft, pins, nil), false},
		"anybody speaks HTTP":              {api.ClientTLS(api.ProtocolHTTP, pins, nil), true},
		"TLS 1.2 is refused": {&tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12,
			NextProtos: []string{api.ProtocolHTTP}}, false},
		"no protocol is refused":         {&tls.Config{InsecureSkipVerify: true}, false},
		"an unknown protocol is refused": {&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}, false},
		"raft is refused beside TLS 1.2": {&tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12,
			NextProtos: []string{api.ProtocolRaft}, Certificates: []tls.Certificate{*own("broker")}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := s.dial(try.config)
			if err == nil {
				defer conn.Close()
				err = awaitHandshake(conn, try.enters)
			}
			if entered := err == nil; entered != try.enters {
				t.Errorf("entered: %t, %v", entered, err)
			}
		})
	}
}

// awaitHandshake returns the server's refusal of a connection, or nil if the server stays silent, which means that it
// is waiting for a request. It waits only briefly if the connection is expected to be accepted.
func awaitHandshake(conn *tls.Conn, enters bool) error {
	wait := time.Minute
	if enters {
		wait = 300 * time.Millisecond
	}
	if err := conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	if timeout, is := err.(interface{ Timeout() bool }); is && timeout.Timeout() {
		return nil
	}
	if err == nil {
		return io.ErrUnexpectedEOF
	}
	return err
}
