package issuertest

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

// storage implements the part of op.Storage that the authorization code flow needs. The other methods come from the nil
// embedded Storage, and panic.
type storage struct {
	op.Storage
	p *Provider
}

var errUnknown = errors.New("the provider knows no such client, request or code")

func (p *Provider) request(id string) (*authRequest, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if request := p.requests[id]; request != nil {
		return request, nil
	}
	return nil, errUnknown
}

func (s storage) CreateAuthRequest(_ context.Context, asked *oidc.AuthRequest, _ string) (op.AuthRequest, error) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	request := &authRequest{id: rand.Text(), asked: *asked}
	s.p.requests[request.id] = request
	return request, nil
}

func (s storage) AuthRequestByID(_ context.Context, id string) (op.AuthRequest, error) {
	return s.p.request(id)
}

// AuthRequestByCode returns the login request for an authorization code. The zitadel library creates the code by
// encrypting the request's ID.
func (s storage) AuthRequestByCode(_ context.Context, code string) (op.AuthRequest, error) {
	id, err := s.p.openID.Crypto().Decrypt(code)
	if err != nil {
		return nil, err
	}
	return s.p.request(id)
}

func (storage) SaveAuthCode(context.Context, string, string) error { return nil }

func (s storage) DeleteAuthRequest(_ context.Context, id string) error {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	delete(s.p.requests, id)
	return nil
}

func (storage) CreateAccessToken(context.Context, op.TokenRequest) (string, time.Time, error) {
	return rand.Text(), time.Now().Add(tokenLife), nil
}

func (s storage) SigningKey(context.Context) (op.SigningKey, error) {
	return key{s.p.signingKey()}, nil
}

func (s storage) SignatureAlgorithms(context.Context) ([]jose.SignatureAlgorithm, error) {
	return []jose.SignatureAlgorithm{key{s.p.signingKey()}.Algorithm()}, nil
}

func (s storage) KeySet(context.Context) ([]op.Key, error) {
	var keys []op.Key
	for _, public := range s.p.publicKeys() {
		keys = append(keys, key{public})
	}
	return keys, nil
}

func (s storage) GetClientByClientID(_ context.Context, id string) (op.Client, error) {
	if id != Client {
		return nil, errUnknown
	}
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	return client{hasSecret: s.p.secret != ""}, nil
}

func (s storage) AuthorizeClientIDSecret(_ context.Context, _, secret string) error {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	if secret != s.p.secret {
		return errors.New("wrong client secret")
	}
	return nil
}

func (storage) SetUserinfoFromScopes(context.Context, *oidc.UserInfo, string, string, []string) error {
	return nil
}

func (storage) SetUserinfoFromRequest(_ context.Context, info *oidc.UserInfo, r op.IDTokenRequest, _ []string) error {
	user := r.(*authRequest).user
	info.Subject = user.Subject
	info.Claims = Claims{"preferred_username": user.Name}
	if len(user.Groups) > 0 {
		info.Claims["groups"] = user.Groups
	}
	maps.Copy(info.Claims, user.Claims)
	return nil
}

type key struct{ jwk jose.JSONWebKey }

func (k key) ID() string                                  { return k.jwk.KeyID }
func (k key) Use() string                                 { return k.jwk.Use }
func (k key) Key() any                                    { return k.jwk.Key }
func (k key) Algorithm() jose.SignatureAlgorithm          { return jose.SignatureAlgorithm(k.jwk.Algorithm) }
func (k key) SignatureAlgorithm() jose.SignatureAlgorithm { return k.Algorithm() }

// authRequest is one authorization request in progress. user is zero until somebody has logged in.
type authRequest struct {
	id    string
	asked oidc.AuthRequest
	user  User
}

func (r *authRequest) GetID() string                      { return r.id }
func (r *authRequest) GetACR() string                     { return "" }
func (r *authRequest) GetAMR() []string                   { return r.user.AMR }
func (r *authRequest) GetAudience() []string              { return []string{Client} }
func (r *authRequest) GetAuthTime() time.Time             { return r.user.AuthTime }
func (r *authRequest) GetClientID() string                { return Client }
func (r *authRequest) GetNonce() string                   { return r.asked.Nonce }
func (r *authRequest) GetRedirectURI() string             { return r.asked.RedirectURI }
func (r *authRequest) GetResponseType() oidc.ResponseType { return r.asked.ResponseType }
func (r *authRequest) GetResponseMode() oidc.ResponseMode { return r.asked.ResponseMode }
func (r *authRequest) GetScopes() []string                { return r.asked.Scopes }
func (r *authRequest) GetState() string                   { return r.asked.State }
func (r *authRequest) GetSubject() string                 { return r.user.Subject }
func (r *authRequest) Done() bool                         { return r.user.Subject != "" }

func (r *authRequest) GetCodeChallenge() *oidc.CodeChallenge {
	if r.asked.CodeChallenge == "" {
		return nil
	}
	return &oidc.CodeChallenge{Challenge: r.asked.CodeChallenge, Method: r.asked.CodeChallengeMethod}
}

type client struct{ hasSecret bool }

func (client) GetID() string                        { return Client }
func (client) RedirectURIs() []string               { return []string{redirectURI} }
func (client) PostLogoutRedirectURIs() []string     { return nil }
func (client) ApplicationType() op.ApplicationType  { return op.ApplicationTypeNative }
func (client) ResponseTypes() []oidc.ResponseType   { return []oidc.ResponseType{oidc.ResponseTypeCode} }
func (client) GrantTypes() []oidc.GrantType         { return []oidc.GrantType{oidc.GrantTypeCode} }
func (client) LoginURL(id string) string            { return loginPath + "?id=" + id }
func (client) AccessTokenType() op.AccessTokenType  { return op.AccessTokenTypeBearer }
func (client) IDTokenLifetime() time.Duration       { return tokenLife }
func (client) DevMode() bool                        { return false }
func (client) IsScopeAllowed(string) bool           { return true }
func (client) IDTokenUserinfoClaimsAssertion() bool { return true }
func (client) ClockSkew() time.Duration             { return 0 }

func (client) RestrictAdditionalIdTokenScopes() func([]string) []string     { return allScopes }
func (client) RestrictAdditionalAccessTokenScopes() func([]string) []string { return allScopes }

func allScopes(scopes []string) []string { return scopes }

func (c client) AuthMethod() oidc.AuthMethod {
	if c.hasSecret {
		return oidc.AuthMethodPost
	}
	return oidc.AuthMethodNone
}
