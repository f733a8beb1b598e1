package api

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The protocols on the broker's one port, which ALPN selects.
const (
	ProtocolHTTP = "http/1.1"
	ProtocolRaft = "pim-raft/1" // between brokers only
)

// commonName is the subject of every release's TLS certificates. It proves nothing, and is only used to choose an error
// message.
const commonName = "pim-ssh"

// SelfSigned wraps a broker's identity key in a self-signed TLS certificate. The other side only compares the public
// key with the key that it knows from the policy or the host's enrolment. So the certificate never expires, and the
// name in it does not matter.
func SelfSigned(random io.Reader, identity crypto.Signer) (tls.Certificate, error) {
	return certificate(random, identity, identity)
}

// hostCertificate wraps a host's identity key in a TLS certificate. The identity key is not allowed to sign
// certificates, only TLS handshakes, so a throwaway key signs the certificate.
//
// That works because no broker, of any release, checks the certificate's signature. Brokers only read the public key,
// and the handshake proves that the host has the private key.
func hostCertificate(identity crypto.Signer) (tls.Certificate, error) {
	_, issuer, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	return certificate(rand.Reader, identity, issuer)
}

func certificate(random io.Reader, identity, issuer crypto.Signer) (tls.Certificate, error) {
	// The serial number is left to be random, so that a broker can tell its own certificate from a clone's.
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: commonName},
		NotBefore: time.Unix(0, 0).UTC(),
		NotAfter:  time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280: no expiry
	}
	der, err := x509.CreateCertificate(random, template, template, identity.Public(), issuer)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("cannot create a TLS certificate: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: identity}, nil
}

// PeerKey returns the public key with which the other side authenticated in the TLS handshake. It returns false if
// there is no key, or if the key's type is not supported.
func PeerKey(state tls.ConnectionState) (statement.Key, bool) {
	if len(state.PeerCertificates) == 0 {
		return "", false
	}
	key, _ := statement.KeyOfPublic(state.PeerCertificates[0].PublicKey) // after an error the key has no type, and is refused below
	if key.CheckUse(statement.ForHost|statement.ForBroker) != nil {
		return "", false
	}
	return key, true
}

// ClientTLS returns the TLS configuration for connecting to a broker. The broker must agree to the given ALPN protocol,
// and its public key must be in the pins list. The "own" argument is the client certificate, which is nil for users.
func ClientTLS(protocol string, pins []statement.Key, own *tls.Certificate) *tls.Config {
	config := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{protocol},
		InsecureSkipVerify:     true, // names and authorities mean nothing here: VerifyConnection pins the key instead
		SessionTicketsDisabled: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			return checkPeer(state, protocol, pins)
		},
	}
	if own != nil {
		config.Certificates = []tls.Certificate{*own}
	}
	return config
}

// errWrongBroker means that a broker presented a key that the policy does not list.
var errWrongBroker = errors.New("the broker's key is not in the policy")

func checkPeer(state tls.ConnectionState, protocol string, pins []statement.Key) error {
	if state.NegotiatedProtocol != protocol {
		return fmt.Errorf("%w (it does not speak %s)", errOtherTLS, protocol)
	}
	key, shown := PeerKey(state)
	switch {
	case shown && slices.Contains(pins, key):
		return nil
	case len(state.PeerCertificates) > 0 && state.PeerCertificates[0].Subject.CommonName != commonName:
		return fmt.Errorf("%w (it presented another program's certificate)", errOtherTLS)
	}
	return errWrongBroker
}

// ErrNoProtocol is a broker's error for a TLS client that is not a pim-ssh program.
var ErrNoProtocol = errors.New("the TLS client did not offer a pim-ssh ALPN protocol")

// ServerTLS serves both HTTP and Raft with one identity. A Raft caller must present a key that the brokers callback
// currently returns. For HTTP callers a key is optional, and package server looks it up.
func ServerTLS(own tls.Certificate, brokers func() []statement.Key) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{ProtocolHTTP, ProtocolRaft},
		Certificates: []tls.Certificate{own},
		ClientAuth:   tls.RequestClientCert,
		// Disable TLS session resumption, so that every connection from a host needs a signature from the host's agent.
		// With a session ticket, the host's network process (pim-uplink) could authenticate on its own. Little is lost,
		// because resumption would only save the cost of the signatures.
		SessionTicketsDisabled: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			switch state.NegotiatedProtocol {
			case ProtocolHTTP:
				return nil
			case ProtocolRaft:
				return checkPeer(state, ProtocolRaft, brokers())
			default:
				return ErrNoProtocol
			}
		},
	}
}

// Probe checks that the server at a broker's address has that broker's key, and returns its certificate. It always
// opens a new connection, because an existing one keeps working after a change to DNS or a firewall. If dial is nil, as
// it is when a broker calls Probe, no proxy is used.
func Probe(ctx context.Context, dial dialFunc, to policy.Broker) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	connect := new(net.Dialer).DialContext
	if dial != nil {
		connect = withProxy("", dial)
	}
	plain, err := connect(ctx, "tcp", to.Address)
	if err != nil {
		return nil, err
	}

	config := ClientTLS(ProtocolHTTP, []statement.Key{to.Identity}, nil)
	// Send the host name, because a load balancer may route by SNI. The split cannot fail, since the address was just
	// dialled.
	config.ServerName, _, _ = net.SplitHostPort(to.Address)
	conn := tls.Client(plain, config)
	defer conn.Close()
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return conn.ConnectionState().PeerCertificates[0].Raw, nil
}
