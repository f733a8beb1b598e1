package issuer_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
)

func jwkOf(t testing.TB, p *brokertest.Provider, use string) string {
	t.Helper()
	data, err := jose.JSONWebKey{Key: p.Private.Public(), KeyID: p.Key.ID, Use: use}.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestOIDCKeyFetchRejectsWrongServerAndInvalidKeySets(t *testing.T) {
	p := brokertest.NewProvider(t, "corp")
	key := jwkOf(t, p, "sig")
	other := jwkOf(t, brokertest.NewProvider(t, "corp"), "enc")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/keys":
			fmt.Fprintf(w, `{"keys":[%s,{"kty":"future"},%s]}`, other, key)
		case "/many":
			fmt.Fprintf(w, `{"keys":[%s%s]}`, strings.Repeat(key+",", idtoken.MaxKeys), key)
		case "/encryption":
			fmt.Fprintf(w, `{"keys":[%s]}`, other)
		case "/endless":
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 4096))
			}
		case "/moved":
			http.Redirect(w, r, "/keys", http.StatusFound)
		default:
			fmt.Fprint(w, "<html>sign in</html>")
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	pipe := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}

	set, err := issuer.Fetch(t.Context(), policy.KeySource{URL: server.URL + "/keys", CA: ca}, pipe)
	if err != nil || !slices.Equal(set.Keys, []idtoken.Key{p.Key}) {
		t.Fatal(set, err)
	}
	for from, want := range map[policy.KeySource]string{
		{URL: server.URL + "/keys"}:               "unknown authority",
		{URL: "https://corp.test/keys", CA: ca}:   "not corp.test", // the pipe leads to another server
		{URL: "http://corp.test/keys", CA: ca}:    "not an https URL",
		{URL: server.URL + "/many", CA: ca}:       "65 keys, and the limit is 64",
		{URL: server.URL + "/encryption", CA: ca}: "no key for RS256 or ES256",
		{URL: server.URL + "/endless", CA: ca}:    "more than 262144 bytes",
		{URL: server.URL + "/moved", CA: ca}:      "302 Found",
		{URL: server.URL + "/keys", CA: "none"}:   "does not contain a certificate",
		{URL: server.URL + "/%", CA: ca}:          "invalid URL escape",
		{URL: server.URL + "/", CA: ca}:           "jwks_uri",
	} {
		_, err := issuer.Fetch(t.Context(), from, pipe)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), `Get "`) {
			t.Errorf("%s: %v; want %s", from.URL, err, want)
		}
	}
}

func TestOIDCClientUsesProxyOnlyWithoutCustomDialer(t *testing.T) {
	for _, dial := range []issuer.Dial{nil, new(net.Dialer).DialContext} {
		client, err := issuer.HTTPClient("", dial)
		if err != nil || (client.Transport.(*http.Transport).Proxy != nil) != (dial == nil) {
			t.Errorf("direct: %v: %v", dial == nil, err)
		}
	}
}

func TestParseKeySetAcceptsLargestSetAndRejectsMalformedOnes(t *testing.T) {
	key := jwkOf(t, brokertest.NewProvider(t, "corp"), "")
	most := `{"keys":[` + strings.Repeat(key+",", idtoken.MaxKeys-1) + key + `]}`
	if _, err := issuer.ParseKeySet(fmt.Appendf(nil, "%-*s", issuer.MaxKeySet, most)); err != nil {
		t.Errorf("the largest set: %v", err)
	}
	for _, text := range []string{`{}`, `{"keys":[` + key + `]} and more`} {
		if _, err := issuer.ParseKeySet([]byte(text)); err == nil || !strings.Contains(err.Error(), "jwks_uri") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzParseKeySet(f *testing.F) {
	f.Add([]byte(`{"keys":[` + jwkOf(f, brokertest.NewProvider(f, "corp"), "") + `]}`))
	f.Add([]byte(`{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB"},{"kty":"oct","k":"AA"},null]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, _ := issuer.ParseKeySet(data)
		for _, key := range keys {
			if _, err := key.Parse(); err != nil {
				t.Errorf("key %q: %v", key.ID, err)
			}
		}
	})
}

func TestHTTPClientClosesConnectionIfServerNeverAnswers(t *testing.T) {
	client, err := issuer.HTTPClient("", nil)
	if err != nil {
		t.Fatal(err)
	}
	brokertest.CheckClosesSilentConnection(t, client)
}
