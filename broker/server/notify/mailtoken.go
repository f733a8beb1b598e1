package notify

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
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
	mu     sync.Mutex
	client oauthClient
	token  string
	expiry time.Time
}

// get returns the current token, or a new one if it could expire while a mail is being sent.
func (s *tokenSource) get(ctx context.Context) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Until(s.expiry) > sendTimeout {
		return s.token, nil
	}

	issued, err := s.client.requestToken(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot get an OAuth token (check tokenurl and the credentials in the URL): %w", err)
	}

	s.token = issued.AccessToken
	s.expiry = issued.Expiry
	if s.client.refreshToken != "" {
		s.client.refreshToken = issued.RefreshToken
	}
	return s.token, nil
}

// discard makes the next call of get request a new token.
func (s *tokenSource) discard() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expiry = time.Time{}
}

// requestToken fetches an OAuth access token. It verifies the token server with the system's CAs, because the
// destination's own TLS settings apply only to the mail server.
func (c oauthClient) requestToken(ctx context.Context) (*oauth2.Token, error) {
	config := clientcredentials.Config{TokenURL: c.tokenURL, ClientID: c.id, ClientSecret: c.secret,
		Scopes: strings.Fields(c.scope), AuthStyle: oauth2.AuthStyleInParams}
	if c.refreshToken != "" { // oauth2.Config would refresh without sending the scope
		config.EndpointParams = url.Values{"grant_type": {"refresh_token"}, "refresh_token": {c.refreshToken}}
	}

	provider := newHTTPSender(nil, "", []string{c.secret, c.refreshToken})
	defer provider.client.CloseIdleConnections()
	token, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, provider.client))
	if refused, is := errors.AsType[*oauth2.RetrieveError](err); is {
		a := provider.readAnswer(refused.Response)
		a.body = refused.Body
		return nil, refuse(a, false, provider.secrets)
	} else if certificateAdvice(err) != "" {
		return nil, errors.New("its certificate cannot be verified with the system's CA certificates")
	} else if failed, is := errors.AsType[*url.Error](err); is {
		return nil, provider.withoutSecrets(failed.Err) // the outer error quotes the URL
	} else if err != nil {
		return nil, provider.withoutSecrets(err)
	}
	return token, nil
}
