package issuertest

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Client is the only OAuth client ID that the mock provider knows. The client is registered as a native application: it
// uses PKCE, and may redirect to any loopback port.
const Client = "pim-ssh"

// UnmetACR is an authentication level that no user can reach. If a client requests it in the acr_values parameter, the
// provider returns the error from RFC 9470, section 5.
const UnmetACR = "unmet"

const (
	tokenLife  = time.Hour
	loginPath  = "/login"
	tokenPath  = "/oauth/token"
	userCookie = "user"
)

// User is a user in the provider's directory.
type User struct {
	Name    string   // the token's "preferred_username" claim
	Subject string   // the token's "sub" claim; defaults to "id-" + Name
	Groups  []string // the token's "groups" claim; omitted if empty
	AMR     []string // the token's "amr" claim, which lists the authentication methods used
	Claims  Claims   // any other claims to put in the token

	// AuthTime is when the user last authenticated. The provider renews it if it is zero or older than max_age.
	AuthTime time.Time
}

// Provider is an OpenID provider that supports the authorization code flow.
type Provider struct {
	*Server
	openID *op.Provider

	users    map[string]User
	requests map[string]*authRequest // logins in progress, by ID; deleted once the client has fetched its token
	amend    func(Claims)
	secret   string
}

// New starts a provider on loopback, until the test ends.
func New(t testing.TB) *Provider {
	t.Helper()
	p := &Provider{Server: newServer(t, loopback(t), "/keys"), users: map[string]User{},
		requests: map[string]*authRequest{}}
	config := &op.Config{CodeMethodS256: true, AuthMethodPost: true}
	rand.Read(config.CryptoKey[:])
	var err error
	p.openID, err = op.NewProvider(config, storage{p: p}, op.StaticIssuer(p.URL))
	check(t, err)

	mux := http.NewServeMux()
	mux.Handle("/", p.openID)
	mux.HandleFunc(loginPath, p.login)
	mux.HandleFunc(tokenPath, p.token)
	p.serve(t, mux)
	return p
}

// Add adds a user to the directory, replacing any user with the same name.
func (p *Provider) Add(user User) {
	p.mu.Lock()
	defer p.mu.Unlock()
	user.Subject = cmp.Or(user.Subject, "id-"+user.Name)
	p.users[user.Name] = user
}

// Remove deletes a user from the directory, so that the provider answers access_denied for them.
func (p *Provider) Remove(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.users, name)
}

// Amend sets a function that edits the claims of all later tokens, to imitate a differently configured provider. Pass
// nil to stop.
func (p *Provider) Amend(amend func(Claims)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.amend = amend
}

// RequireSecret makes the provider require a client secret when an authorization code is exchanged for a token, as
// Google does.
func (p *Provider) RequireSecret(secret string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.secret = secret
}

// login stands in for the provider's login form. It trusts the user name in the browser's cookie instead of asking for
// a password.
func (p *Provider) login(w http.ResponseWriter, r *http.Request) {
	id := r.FormValue("id")
	request, err := p.request(id)
	cookie, noCookie := r.Cookie(userCookie)
	if err = cmp.Or(err, noCookie); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	if slices.Contains(request.asked.ACRValues, UnmetACR) {
		op.AuthRequestError(w, r, request, &oidc.Error{ErrorType: "unmet_authentication_requirements"}, p.openID)
		return
	}
	if name, _ := url.QueryUnescape(cookie.Value); !p.authenticate(request, name) {
		op.AuthRequestError(w, r, request, oidc.ErrAccessDenied().WithDescription("no such user"), p.openID)
		return
	}
	http.Redirect(w, r, op.AuthCallbackURL(p.openID)(op.ContextWithIssuer(r.Context(), p.URL), id), http.StatusFound)
}

func (p *Provider) authenticate(request *authRequest, name string) bool {
	now, _ := p.clock()
	p.mu.Lock()
	defer p.mu.Unlock()
	user, known := p.users[name]
	if !known {
		return false
	}
	maxAge := request.asked.MaxAge
	if user.AuthTime.IsZero() || (maxAge != nil && now.Sub(user.AuthTime).Abs() >= time.Duration(*maxAge)*time.Second) {
		user.AuthTime = now
	}
	p.users[name] = user
	request.user = user
	return true
}

// token serves the OAuth token endpoint with the zitadel/oidc library. If the test has called SetClock or Amend, the
// library's ID token is then edited and signed again. The library itself can only use the real clock.
func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	now, isReal := p.clock()
	p.mu.Lock()
	amend := p.amend
	p.mu.Unlock()
	if isReal && amend == nil {
		p.openID.ServeHTTP(w, r)
		return
	}

	recorded := httptest.NewRecorder()
	p.openID.ServeHTTP(recorded, r)
	var answer Claims
	err := json.Unmarshal(recorded.Body.Bytes(), &answer)
	if token, issued := answer["id_token"].(string); issued {
		answer["id_token"], err = p.reissue(token, now, amend)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(recorded.Code)
	writeJSON(w, answer)
}

func (p *Provider) reissue(token string, now time.Time, amend func(Claims)) (string, error) {
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	var claims Claims
	if err := cmp.Or(err, json.Unmarshal(payload, &claims)); err != nil {
		return "", err
	}
	claims["iat"] = now.Unix()
	claims["exp"] = now.Add(tokenLife).Unix()
	if amend != nil {
		amend(claims)
	}
	return p.sign(claims)
}

// Issuer returns the provider's entry in a policy.
func (p *Provider) Issuer() policy.Issuer {
	entry := p.Server.Issuer()
	entry.Client = Client
	entry.Subject = "sub"
	entry.Groups = "groups"
	entry.Lasts = statement.Day
	entry.Name = "preferred_username"
	entry.Account = "preferred_username"
	entry.SecondFactor = map[string][]string{"amr": {"mfa"}}
	return entry
}
