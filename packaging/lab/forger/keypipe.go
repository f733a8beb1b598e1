package forger

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
)

// PipeTo redirects the tunnel through which hosts fetch an identity provider's keys. The broker connects it to the
// given address, instead of to the provider in the policy.
func (b *Broker) PipeTo(address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pipeTo = address
}

func (b *Broker) keyPipe(w http.ResponseWriter, _ *http.Request) {
	b.mu.Lock()
	address := b.pipeTo
	b.mu.Unlock()

	far, err := net.Dial("tcp", address)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer far.Close()

	host, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer host.Close()

	fmt.Fprintf(host, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", api.ProtocolKeyPipe)
	go func() { _, _ = io.Copy(far, host) }()
	_, _ = io.Copy(host, far)
}

// ServeKeys publishes the key of a fake identity provider on loopback, and returns the address. With TLS, it uses a
// self-signed certificate for 127.0.0.1.
func (a Attacker) ServeKeys(p *brokertest.Provider, withTLS bool) string {
	a.T.Helper()
	key, err := jose.JSONWebKey{Key: p.Private.Public(), KeyID: p.Key.ID}.MarshalJSON()
	a.must(err)

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[%s]}`, key)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	a.T.Cleanup(server.Close)
	if !withTLS {
		server.Start()
		return server.Listener.Addr().String()
	}

	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	a.must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	a.must(err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	server.StartTLS()
	return server.Listener.Addr().String()
}
