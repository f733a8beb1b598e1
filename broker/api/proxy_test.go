package api

import (
	"context"
	"crypto/ed25519"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/proxytest"
	"pim-ssh/broker/protocol/invite"
)

func brokerBehindProxy(t *testing.T) fakeBroker {
	b := newFakeBroker(t, answerWith(http.StatusOK, `{"ready":true}`))
	b.address = proxytest.Behind(b.address)
	return b
}

// asUserAndHost returns the configuration twice, for a user and for a host, because their TLS handshakes use different
// code.
func asUserAndHost(user Config) []Config {
	host := user
	host.Identity = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	return []Config{user, host}
}

func TestClientTriesAnotherBrokerIfProxyRefusesToConnectToOne(t *testing.T) {
	up := brokerBehindProxy(t)
	refused := brokerBehindProxy(t)
	_, port, _ := net.SplitHostPort(up.address)
	proxy := proxytest.Start(t, "ConnectPort "+port)
	for _, config := range asUserAndHost(Config{Policy: policyWith(refused, up), Proxy: proxy.URL}) {
		for config.Skip = range 2 {
			if err := newClient(t, config).Health(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestClientRefusesServerWithWrongKeyEvenThroughAProxy(t *testing.T) {
	other := newFakeBroker(t, func(http.ResponseWriter, *http.Request) { t.Error("the server received a request") })
	listed := brokerBehindProxy(t)
	listed.address = proxytest.Behind(other.address)
	for _, config := range asUserAndHost(Config{Policy: policyWith(listed), Proxy: proxytest.Start(t).URL}) {
		if err := newClient(t, config).Health(t.Context()); !IsWrongBroker(err) {
			t.Errorf("got %v", err)
		}
	}
}

func TestProxyStaysReachableWhileDNSIsDown(t *testing.T) {
	proxy := proxytest.Start(t)
	var isDown atomic.Bool
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != proxy.Address && isDown.Load() {
			return nil, &net.DNSError{IsTimeout: true}
		}
		return new(net.Dialer).DialContext(ctx, network, proxy.Address)
	}
	config := Config{Policy: policyWith(brokerBehindProxy(t)), Dial: dial, LastAddresses: new(LastAddresses),
		Proxy: strings.Replace(proxy.URL, proxy.Address, "proxy.test", 1)}
	for range 2 {
		if err := newClient(t, config).Health(t.Context()); err != nil {
			t.Fatal(err)
		}
		isDown.Store(true)
	}
}

func TestProxyFailuresGiveTheCauseAndTheNextStep(t *testing.T) {
	up := brokerBehindProxy(t)
	proxy := proxytest.Start(t)
	onlyHTTPS := proxytest.Start(t, "ConnectPort 443")
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	dead := proxytest.Start(t)
	dead.Stop()
	for name, c := range map[string]struct{ url, address, cause, hint string }{
		"a forbidden port": {onlyHTTPS.URL, up.address, "403 Forbidden", "allow CONNECT from this machine to " + up.address},
		"no password":      {"http://" + proxy.Address, up.address, "407 Proxy Authentication Required", "USER:PASSWORD"},
		"a wrong password": {strings.Replace(proxy.URL, "@", "x@", 1), up.address, "responded with 40", "USER:PASSWORD"},
		"a dead proxy":     {dead.URL, up.address, "proxy " + dead.Address + ": dial tcp", "the proxy is running"},
		"a silent proxy":   {"http://" + silent.Addr().String(), up.address, "deadline exceeded", "the proxy is running"},
		"an unknown CA":    {untrusted.URL, up.address, "unknown authority", "the proxy's URL"},
		"a dead broker":    {proxy.URL, dead.Address, "responded with 5", "the broker is running"},
		"an invalid URL":   {strings.TrimPrefix(proxy.URL, "http://"), up.address, "invalid proxy URL", "unset PIM_SSH_PROXY"},
	} {
		t.Setenv("PIM_SSH_PROXY", c.url)
		failures := make(chan error)
		for _, config := range asUserAndHost(Config{Policy: policyWith(up), Address: c.address}) {
			client := newClient(t, config)
			go func() { failures <- client.Health(t.Context()) }()
		}
		go func() {
			_, err := FetchHistory(t.Context(), invite.Line{Address: c.address}, func(uint64) {})
			failures <- err
		}()
		go func() { // as MeetBroker does, but without its retries
			invited := InvitedBroker{line: invite.Line{Address: c.address}}
			_, err := invited.send(t.Context(), nil, http.MethodGet, nil, http.Header{}, answerTimeout)
			failures <- err
		}()
		for range 4 {
			got, _ := errors.AsType[*broker.Error](<-failures)
			switch {
			case got == nil, got.Kind != broker.Unavailable, !strings.Contains(got.Msg, c.cause), !strings.Contains(got.Hint, c.hint):
				t.Errorf("%s: got %#v", name, got)
			case strings.Contains(got.Msg+got.Hint+got.Err.Error(), proxytest.Password):
				t.Errorf("%s: the password is in %#v", name, got)
			}
		}
	}
}
