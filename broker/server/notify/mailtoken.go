package notify

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
)

// oauthClient holds the options of a mail URL that say how to get an access token.
type oauthClient struct {
	tokenURL, id, secret, refreshToken, scope string
}

func (u mailURL) checkOAuth() error {
	endpoint, err := url.Parse(u.oauth.tokenURL)
	switch c := u.oauth; {
	case c == oauthClient{}:
		return nil
	case u.auth != "oauth2" || c.tokenURL == "" || c.id == "" || c.secret+c.refreshToken == "":
		return errors.New("to get OAuth tokens, the URL needs auth=oauth2, tokenurl, clientid, and clientsecret or refreshtoken")
	case u.user == "" || u.password != "":
		return errors.New("with tokenurl, the URL needs the mailbox and no password, as in smtp://pim%40corp.example@HOST")
	case err != nil || !isHTTP(c.tokenURL) || endpoint.Host == "" || checkLoopback(endpoint) != nil:
		return errors.New("tokenurl in the URL must be https://HOST/PATH")
	}
	return nil
}

// tokenSource gets access tokens with client credentials or a refresh token (RFC 6749, sections 4.4 and 6).
type tokenSource struct {
	// mu guards the fields below. It is held during a token request, so that parallel mails share one token.
	mu      sync.Mutex
	client  oauthClient
	token   string
	renewAt time.Time
}

// get returns the current token, or a new one once half of its lifetime has passed.
func (s *tokenSource) get(ctx context.Context) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Before(s.renewAt) {
		return s.token, nil
	}

	issued, err := s.client.requestToken(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot get an OAuth token (check tokenurl and the credentials in the URL): %w", err)
	}

	s.token = issued.AccessToken
	s.renewAt = now.Add(issued.lifetime() / 2)
	if s.client.refreshToken != "" {
		s.client.refreshToken = cmp.Or(issued.RefreshToken, s.client.refreshToken)
	}
	return s.token, nil
}

// discard makes the next call of get request a new token.
func (s *tokenSource) discard() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewAt = time.Time{}
}

// requestToken fetches an OAuth access token. It verifies the token server with the system's CAs, because the
// destination's own TLS settings apply only to the mail server.
func (c oauthClient) requestToken(ctx context.Context) (issuedToken, error) {
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {c.id}}
	if c.refreshToken != "" {
		form.Set("grant_type", "refresh_token")
	}
	for name, value := range map[string]string{"client_secret": c.secret, "refresh_token": c.refreshToken, "scope": c.scope} {
		if value != "" {
			form.Set(name, value)
		}
	}

	provider := newHTTPSender(nil, "", []string{c.secret, c.refreshToken})
	defer provider.client.CloseIdleConnections()
	a, err := provider.call(ctx, http.MethodPost, c.tokenURL,
		http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, []byte(form.Encode()))
	switch {
	case certificateAdvice(err) != "":
		return issuedToken{}, errors.New("its certificate cannot be verified with the system's CA certificates")
	case err != nil:
		return issuedToken{}, err
	case a.status/100 != 2:
		return issuedToken{}, refuse(a, false, provider.secrets)
	}
	return parseToken(a.body)
}

type issuedToken struct {
	AccessToken  string         `json:"access_token"`
	RefreshToken string         `json:"refresh_token"`
	ExpiresIn    jsontext.Value `json:"expires_in"` // seconds, which some providers put in quotes
}

// parseToken does not quote the response in its error, because it may contain a token.
func parseToken(body []byte) (issuedToken, error) {
	var issued issuedToken
	if json.Unmarshal(body, &issued) != nil || issued.AccessToken == "" {
		return issuedToken{}, errors.New("the response has no access_token")
	}
	return issued, nil
}

// lifetime returns how long the token is valid, or 0 if the provider did not say.
func (t issuedToken) lifetime() time.Duration {
	seconds, _ := strconv.ParseUint(strings.Trim(string(t.ExpiresIn), `"`), 10, 32)
	return time.Duration(seconds) * time.Second
}
