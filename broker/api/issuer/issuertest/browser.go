package issuertest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/zitadel/oidc/v3/pkg/oidc"
	"golang.org/x/oauth2"
)

// redirectURI is the client's registered redirect URI. zitadel accepts it with any port, as RFC 8252 requires.
const redirectURI = "http://127.0.0.1/callback"

// Browse opens a URL as the named user's browser would: it logs in, follows each redirect and returns the last page.
func (s *Server) Browse(name, address string) (page string, err error) {
	answer, err := s.get(name, address, nil)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	return string(body), err
}

func (s *Server) get(name, address string, redirect func(*http.Request, []*http.Request) error) (*http.Response, error) {
	request, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.AddCookie(&http.Cookie{Name: userCookie, Value: url.QueryEscape(name)})
	browser := http.Client{Transport: s.https.Client().Transport, CheckRedirect: redirect}
	return browser.Do(request)
}

// BrowserCommand returns a command to put in $BROWSER. The command passes the URL that it is given back to the test
// process, which opens the URL and logs in as the named user.
func (s *Server) BrowserCommand(t testing.TB, name string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "browser")
	check(t, syscall.Mkfifo(program+".fifo", 0o600))
	addresses, err := os.OpenFile(program+".fifo", os.O_RDWR, 0)
	check(t, err)
	check(t, os.WriteFile(program, []byte(`printf '%s\n' "$1" >"$0.fifo"`+"\n"), 0o600))

	done := make(chan struct{})
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(addresses); lines.Scan(); {
			page, err := s.Browse(name, lines.Text())
			t.Logf("the browser of %s shows: %s (error: %v)", name, page, err)
		}
	}()
	t.Cleanup(func() { addresses.Close(); <-done })
	return "sh " + program
}

// Token runs the authorization code flow as the user, forcing a fresh login, and returns the ID token.
func (p *Provider) Token(t testing.TB, name, nonce string) string {
	t.Helper()
	verifier := oauth2.GenerateVerifier()
	code, err := p.code(name, url.Values{"client_id": {Client}, "redirect_uri": {redirectURI}, "response_type": {"code"},
		"scope": {"openid"}, "nonce": {nonce}, "max_age": {"0"},
		"code_challenge": {oidc.NewSHACodeChallenge(verifier)}, "code_challenge_method": {"S256"}})
	check(t, err)

	answer, err := p.https.Client().PostForm(p.URL+tokenPath, url.Values{"client_id": {Client},
		"redirect_uri": {redirectURI}, "grant_type": {"authorization_code"}, "code": {code}, "code_verifier": {verifier}})
	check(t, err)
	defer answer.Body.Close()
	var tokens oidc.AccessTokenResponse
	check(t, json.NewDecoder(answer.Body).Decode(&tokens))
	if tokens.IDToken == "" {
		t.Fatalf("no token for %s: %s", name, answer.Status)
	}
	return tokens.IDToken
}

func (p *Provider) code(name string, query url.Values) (string, error) {
	back, err := p.Redirect(name, p.URL+"/authorize?"+query.Encode())
	if err != nil || !back.Query().Has("code") {
		return "", fmt.Errorf("no code for %s in %v: %v", name, back, err)
	}
	return back.Query().Get("code"), nil
}

// Redirect is like Browse, but stops before the final redirect to the client's loopback address, and returns that URL.
// It simulates a browser that cannot reach the client, where the user would see this URL in the address bar.
func (p *Provider) Redirect(name, address string) (*url.URL, error) {
	answer, err := p.get(name, address, func(next *http.Request, _ []*http.Request) error {
		if next.URL.Scheme == "http" {
			return http.ErrUseLastResponse
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return answer.Location()
}
