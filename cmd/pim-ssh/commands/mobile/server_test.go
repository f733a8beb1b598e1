package mobile

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
)

func TestMobileServerRefusesCrossSiteAndOversizedRequests(t *testing.T) {
	bob := newSite(t, nil).signedIn("bob")
	header := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(name, value) }
	}
	large := "x=" + strings.Repeat("x", maxBody)
	for name, test := range map[string]struct {
		body   string
		edit   func(*http.Request)
		status int
	}{
		"the page itself":           {large[:maxBody], header("Sec-Fetch-Site", "same-origin"), http.StatusOK},
		"a subdomain":               {"", header("Sec-Fetch-Site", "same-site"), http.StatusForbidden},
		"another site":              {"", header("Origin", "https://other.example"), http.StatusForbidden},
		"another name":              {"", func(r *http.Request) { r.Host = "other.example" }, http.StatusMisdirectedRequest},
		"a large body":              {large, header("Expect", "100-continue"), http.StatusRequestEntityTooLarge},
		"a large body of no length": {large, func(r *http.Request) { r.ContentLength = -1 }, http.StatusBadRequest},
	} {
		response, _ := bob.do(http.MethodPost, "/sign-in/draft", test.body, test.edit)
		if response.StatusCode != test.status {
			t.Errorf("%s: %s, want %d", name, response.Status, test.status)
		}
		wantText(t, response.Header.Get("Strict-Transport-Security"), "max-age=")
		wantText(t, response.Header.Get("Content-Security-Policy"), "default-src 'none'", "frame-ancestors 'none'", "!unsafe")
		wantText(t, response.Header.Get("Cache-Control"), "no-store")
	}
	response, _ := bob.do(http.MethodGet, "/", "", header("Padding", strings.Repeat("x", maxHeader+4096)))
	if response.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("large headers: %s", response.Status)
	}
}

func TestMobileServerAcceptsOnlyTLS13(t *testing.T) {
	s := newSite(t, nil)
	old := s.transport().TLSClientConfig
	old.MaxVersion = tls.VersionTLS12
	if conn, err := tls.Dial("tcp", s.address, old); err == nil {
		conn.Close()
		t.Error("TLS 1.2 was accepted")
	}
	conn := must(net.Dial("tcp", s.address))
	defer conn.Close()
	fmt.Fprintf(conn, "GET / HTTP/1.0\r\nHost: %s\r\n\r\n", brokertest.Page.Host())
	answer, _ := io.ReadAll(conn) // the connection may be reset
	wantText(t, string(answer), "!"+signInButton)
}

func TestMobileServerRateLimitsEachSourceAddress(t *testing.T) {
	s := newSite(t, nil)
	s.stopped.Store(new(time.Now()))
	stranger := s.phone("mallory")
	draft := stranger.post("/sign-in/draft", nil)
	for range (sourceBurst - 1) / (1 + signInWeight) {
		wantText(t, stranger.sign("/sign-in", draft).Message, errUnlisted.Error())
	}
	wantText(t, stranger.sign("/sign-in", draft).Message, "too many requests")
	if response, _ := stranger.do(http.MethodGet, "/", "", nil); response.StatusCode != http.StatusTooManyRequests {
		t.Error(response.Status)
	}
	s.passed.Add(1)
	wantText(t, stranger.get("/"), signInButton)
}

func TestRateLimiterLimitsAddressesAndNetworksInBoundedMemory(t *testing.T) {
	var r rates
	now := time.Now()
	for n := range 10 {
		if remote := fmt.Sprintf("[2001:db8::%x]:1", n); !r.allow(remote, now, sourceBurst) || r.allow(remote, now, 1) {
			t.Errorf("%s does not have exactly its own allowance", remote)
		}
	}
	for n := range 2 * maxSources {
		if r.allow(fmt.Sprintf("[2001:db8::1:%x]:1", n), now, 1) {
			t.Fatal("a new address evades the limit of its /64")
		}
	}
	if !r.allow("[2001:db8:0:1::1]:1", now, 1) || !r.allow("[2001:db8::2:1]:1", now.Add(time.Second), 10*sourceRefill) {
		t.Error("another /64 is refused, or this one does not refill")
	}
}

func TestFullRateTableForgetsOnlyTheQuietestSource(t *testing.T) {
	const quiet, busy = "192.0.2.1:1", "192.0.2.2:1"
	var r rates
	now := time.Now()
	r.allow(quiet, now, sourceBurst)
	r.allow(busy, now, sourceBurst)
	for i := range 2 * maxSources {
		r.allow(fmt.Sprintf("10.0.%d.%d:1", i>>8, i&255), now, 1)
		if i%1000 == 0 && r.allow(busy, now, 1) {
			t.Fatalf("after %d other sources, the busy one has a new allowance", i)
		}
	}
	if !r.allow(quiet, now, 1) {
		t.Error("the quiet source is still remembered, so memory is not limited")
	}
}

func TestMobileServerLimitsConnectionsPerSourceAddress(t *testing.T) {
	s := newSite(t, nil)
	var last net.Conn
	for range maxSourceConnections {
		last = must(net.Dial("tcp", s.address))
		defer last.Close()
	}
	config := s.transport().TLSClientConfig
	if conn, err := tls.Dial("tcp", s.address, config); err == nil {
		conn.Close()
		t.Error("one connection more than the limit was served")
	}
	s.must(tls.Client(last, config).Handshake())
}

// The request has as many headers as net/http allows, and they fill the size limit. The server asks for the body once it
// holds them all.
func TestMobileServerAtConnectionLimitStaysWithinMemoryLimit(t *testing.T) {
	s := newSerialSite(t, nil)
	request := fmt.Sprintf("POST /sign-in HTTP/1.1\r\nHost: %s\r\nContent-Type: application/x-www-form-urlencoded\r\n"+
		"Content-Length: %d\r\nExpect: 100-continue\r\n", brokertest.Page.Host(), maxBody)
	count := http.DefaultMaxHeaderValueCount - 4 // the request has four already
	width := (maxHeader+4000-len(request))/count - len(":\n")
	for n := range count {
		request += fmt.Sprintf("%0*d:\n", width, n)
	}
	used := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc + m.StackInuse)
	}
	const sample = 8
	before := used()
	for range sample {
		conn := must(tls.Dial("tcp", s.address, s.transport().TLSClientConfig))
		defer conn.Close()
		fmt.Fprint(conn, request, "\r\n")
		wantText(t, must(bufio.NewReader(conn).ReadString('\n')), "100 Continue")
	}
	all := ((used()-before)/sample + maxBody) * maxConnections
	t.Logf("%d connections hold %d MiB", maxConnections, all>>20)
	if all > 256<<20 {
		t.Error("that is more than half of the unit's MemoryMax")
	}
}

// fakeConn is a net.Conn that only has a remote address and remembers whether it was closed.
type fakeConn struct {
	net.Conn
	ip     net.IP
	closed bool
}

func (f *fakeConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: f.ip}
}
func (f *fakeConn) Close() error { f.closed = true; return nil }

func TestMobileServerClosesConnectionsOverTotalLimit(t *testing.T) {
	c := new(connections)
	connect := func(n int) *fakeConn {
		conn := &fakeConn{ip: net.IPv4(10, 0, byte(n>>8), byte(n))}
		c.track(conn, http.StateNew)
		return conn
	}
	var last *fakeConn
	for n := range maxConnections {
		last = connect(n)
	}
	over := connect(maxConnections)
	c.track(over, http.StateClosed)
	if last.closed || !over.closed || !connect(maxConnections).closed {
		t.Error("want all but those over the limit served")
	}
	c.track(last, http.StateClosed)
	if connect(maxConnections).closed {
		t.Error("a closed connection leaves no room")
	}
}

func TestIPv6NetworkConnectionLimitIsTenTimesPerAddressLimit(t *testing.T) {
	c := new(connections)
	connect := func(address string) *fakeConn {
		conn := &fakeConn{ip: net.ParseIP(address)}
		c.track(conn, http.StateNew)
		return conn
	}
	first := connect("2001:db8::")
	for n := 1; n < 2*maxConnections; n++ {
		if closed := connect(fmt.Sprintf("2001:db8::%x", n)).closed; closed != (n >= 10*maxSourceConnections) {
			t.Fatalf("connection %d was closed: %t", n, closed)
		}
	}
	c.track(first, http.StateClosed)
	if connect("2001:db8:0:1::1").closed || connect("2001:db8::1").closed {
		t.Error("another /64 is refused, or a closed connection still counts")
	}
}

func TestRenewedCertificateIsServedAndABadOneIsNot(t *testing.T) {
	s := newSite(t, nil)
	renewed := s.writeCertificate(brokertest.Page.Host(), s.now().Add(time.Hour))
	s.must(s.page.refresh(t.Context()))
	for want, spoil := range map[string]func(){
		"does not match the host name": func() { s.writeCertificate("other.example", s.now().Add(time.Hour)) },
		"is only valid from":           func() { s.writeCertificate(brokertest.Page.Host(), s.now().Add(-time.Minute)) },
		"cannot use":                   func() { s.must(os.WriteFile(s.settings.Key, nil, 0o600)) },
	} {
		spoil()
		wantText(t, fmt.Sprint(s.page.refresh(t.Context())), want)
		_, err := open(t.Context(), s.env(), s.settings, slog.New(slog.DiscardHandler))
		wantText(t, fmt.Sprint(err), want)
		if response, _ := s.phone("bob").do(http.MethodGet, "/", "", nil); !response.TLS.PeerCertificates[0].Equal(renewed) {
			t.Errorf("%s: another certificate is served", want)
		}
	}
}

func TestMobileServerRefusesToRunOnBrokerMachine(t *testing.T) {
	root := t.TempDir()
	if err := checkNoBroker(root); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(root, "var/lib/pim-ssh/broker"), 0o700); err != nil {
		t.Fatal(err)
	}
	wantText(t, fmt.Sprint(checkNoBroker(root)), "could then choose what passkeys sign")
}

func TestMobileServerConfigErrorsNameInvalidSetting(t *testing.T) {
	if s, err := readSettings("../../../../packaging/examples/page.yaml"); err != nil || s.Listen != ":443" {
		t.Errorf("the example: %+v, %v", s, err)
	}
	for text, want := range map[string]string{
		"":                          `certificate "": expected an absolute path`,
		"certificat: /a":            `did you mean "certificate"`,
		"listen: 443":               "expected :PORT",
		"certificate: /a\nkey: key": `key "key": expected an absolute path`,
	} {
		path := filepath.Join(t.TempDir(), "page.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := readSettings(path)
		wantText(t, fmt.Sprint(err), want)
	}
}

func TestUnauthenticatedRequestsCannotStarveLoggedInApprovers(t *testing.T) {
	s := newSite(t, nil)
	bob := s.signedIn("bob")
	for range maxUnauthenticated {
		defer must(takeSlot(t.Context(), s.page.strangers))()
	}
	wantText(t, bob.get("/"), "No requests are waiting for you")
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := takeSlot(over, s.page.strangers); !errors.Is(err, errBusy) {
		t.Errorf("one more than the limit: %v", err)
	}
}
