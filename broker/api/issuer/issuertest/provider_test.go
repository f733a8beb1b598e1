package issuertest

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

// verify checks a token with go-oidc, using the keys that the server's discovery document points to now.
func verify(s *Server, audience, token string, now time.Time) (*oidc.IDToken, error) {
	ctx := oidc.ClientContext(context.Background(), s.https.Client())
	provider, err := oidc.NewProvider(ctx, s.URL)
	if err != nil {
		return nil, err
	}
	return provider.Verifier(&oidc.Config{ClientID: audience, Now: func() time.Time { return now }}).Verify(ctx, token)
}

func TestFakeProviderTokensPassIndependentOIDCVerifier(t *testing.T) {
	p := New(t)
	p.Add(User{Name: "zoe@corp.example", Groups: []string{"dba"}})
	for _, now := range []time.Time{time.Now(), time.Now().AddDate(-1, 0, 0)} {
		nonce := rand.Text()
		if time.Since(now) > time.Hour {
			p.SetClock(func() time.Time { return now })
		}
		token, err := verify(p.Server, Client, p.Token(t, "zoe@corp.example", nonce), now)
		check(t, err)
		var claims struct{ Groups []string }
		check(t, token.Claims(&claims))
		if token.Nonce != nonce || token.Subject != "id-zoe@corp.example" || len(claims.Groups) != 1 ||
			token.IssuedAt.Sub(now).Abs() > time.Hour {
			t.Errorf("at %s: %+v, %+v", now, token, claims)
		}
	}
}

func TestFakeProviderRotatedKeyVerifiesUntilWithdrawn(t *testing.T) {
	a := NewActions(t)
	token := a.Token(t, "us", nil)
	for _, step := range []struct {
		name     string
		do       func()
		verifies bool
	}{{"rotated", func() { a.Rotate(t) }, true}, {"down", a.Down, false}, {"up", a.Up, true},
		{"withdrawn", a.Withdraw, false}} {
		step.do()
		if _, err := verify(a.Server, "us", token, time.Now()); (err == nil) != step.verifies {
			t.Errorf("%s: %v", step.name, err)
		}
	}
}
