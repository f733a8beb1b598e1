package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
)

// A host fetches an identity provider's keys itself, over TLS through a TCP tunnel (a "key pipe") that its broker
// opens. The host names only the issuer. The address comes from the current policy, so the tunnel cannot lead anywhere
// else.

// Limits on the tunnels through which hosts fetch identity provider keys.
const (
	maxKeyPipes     = 128 // tunnels open at once; also spreads the load if all hosts fetch keys together
	keyPipeWeight   = 20  // cost in a ratelimit.Limiter: a burst of 30 per host, then one every 2 s
	keyPipeDialTime = 4 * time.Second
	keyPipeLife     = 15 * time.Second
	maxToProvider   = 32 << 10 // bytes sent; enough for a TLS handshake and one HTTP request
	maxFromProvider = 1 << 20  // bytes received; enough for TLS certificates and the provider's keys
)

// keyPipes limits the tunnels through which hosts fetch identity provider keys: how many are open at once, and how
// often each host may open one.
type keyPipes struct {
	slots  *addressSlots
	byHost ratelimit.Limiter
}

// keyPipe opens a TCP tunnel from an enrolled host to the server that publishes an identity provider's signing keys.
// The tunnel lasts until either side closes it, or its time or size limit is reached.
func (s *Server) keyPipe(w http.ResponseWriter, r *http.Request) (any, error) {
	identity, _ := hostKey(r)
	keys, err := s.addressOfKeys(r.Context(), identity, statement.IssuerName(r.PathValue("issuer")))
	if err != nil {
		return nil, err
	}

	tooMany := broker.Refusef(broker.Unavailable, "try again in a moment", "too many hosts are fetching identity "+
		"provider keys at the same time")
	if s.keyPipes.byHost.Take(ratelimit.ForKey(identity), s.now(), keyPipeWeight) != nil {
		return nil, tooMany
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // callers whose address does not parse share one limit
	release, err := s.takeSlot(r.Context(), s.keyPipes.slots, from.Addr())
	if err != nil {
		return nil, tooMany
	}
	defer release()

	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: keys})
	if err != nil { // do not quote err, which would reveal the proxy's password to the host
		return nil, broker.Refusef(broker.Unavailable, "on the broker: systemctl edit pim-brokerd", "the broker's "+
			"HTTPS_PROXY is not a valid URL")
	}
	provider, err := dialProvider(r.Context(), keys, proxy)
	if err != nil {
		return nil, broker.Refusef(broker.Unavailable, "check that the identity provider is up and that the brokers "+
			"can reach it",
			"the broker cannot connect to %s: %v", keys.Host, err)
	}
	defer provider.Close()

	host, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	keepConnection(r.Context()) // protect the connection from eviction until it is closed
	end := time.Now().Add(keyPipeLife)
	_ = host.SetDeadline(end)
	_ = provider.SetDeadline(end) // SetDeadline fails only on a closed connection, and then the copies fail too
	_, _ = io.WriteString(host, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+api.ProtocolKeyPipe+"\r\n\r\n")

	sent := make(chan struct{})
	go func() {
		defer close(sent)
		defer provider.Close()
		// Errors can be ignored: if the data is cut short, the host's TLS connection to the provider fails.
		_, _ = io.CopyN(provider, buffered, maxToProvider)
	}()
	_, _ = io.CopyN(host, provider, maxFromProvider)
	host.Close()
	<-sent
	return nil, nil
}

// addressOfKeys returns the URL of an issuer's keys from the current policy. It refuses a caller that is not an
// enrolled host.
func (s *Server) addressOfKeys(ctx context.Context, identity statement.Key, name statement.IssuerName) (keys *url.URL, err error) {
	err = s.readState(ctx, func(state *fsm.State) (err error) {
		if _, enrolled := state.HostOf(identity); !enrolled {
			return broker.Refusef(broker.Denied, "pim-hostd enrol TOKENFILE", "only enrolled hosts can connect to an "+
				"identity provider through a broker")
		}
		address := state.Chain().Current().Issuers[name].KeysURL
		if address == "" {
			return broker.Refusef(broker.Missing, "pim-ssh policy show", "the policy has no identity provider %.40q "+
				"whose keys are fetched from a URL", name)
		}
		keys, err = url.Parse(address)
		return err
	})
	return keys, err
}

// dialProvider connects to the host and port of an https address, through an HTTP proxy unless that is nil.
func dialProvider(ctx context.Context, to, proxy *url.URL) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, keyPipeDialTime)
	defer cancel()
	address := net.JoinHostPort(to.Hostname(), cmp.Or(to.Port(), "443"))
	if proxy == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	if proxy.Scheme != "http" && proxy.Scheme != "https" {
		return nil, fmt.Errorf("HTTPS_PROXY has the unsupported scheme %s; use http or https", proxy.Scheme)
	}
	return api.Tunnel(ctx, new(net.Dialer).DialContext, proxy, address)
}
