package issuertest

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// Actions is a mock of the OIDC token service of GitHub Actions. It is based on GitHub's "OpenID Connect reference" and
// on the client in actions/toolkit (packages/core/src/oidc-utils.ts). It has not been compared with the real service.
//
// GitHub signs tokens with RS256. The mock uses ES256, whose keys are faster to generate. Call RotateTo to use another
// key.
type Actions struct {
	*Server
	jobs     map[string]Claims // each job's claims, by the bearer token with which the job authenticates
	failures int
}

// NewActions starts the service on loopback, until the test ends.
func NewActions(t testing.TB) *Actions {
	t.Helper()
	return NewActionsOn(t, loopback(t))
}

// NewActionsOn is like NewActions, but serves on the given listener. It must be a TCP listener that is bound to a
// specific IP address.
func NewActionsOn(t testing.TB, listener net.Listener) *Actions {
	t.Helper()
	a := &Actions{Server: newServer(t, listener, "/.well-known/jwks"), jobs: map[string]Claims{}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, Claims{"issuer": a.URL, "jwks_uri": a.KeysURL, "response_types_supported": []string{"id_token"},
			"id_token_signing_alg_values_supported": []string{a.signingKey().Algorithm}})
	})
	mux.HandleFunc("GET /.well-known/jwks", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Write(a.KeySet())
	})
	mux.HandleFunc("GET /idtoken", a.token)
	a.serve(t, mux)
	return a
}

// Job returns the environment variables of a GitHub Actions job that has the permission "id-token: write". By default,
// the job's tokens describe a push to the main branch of the repository acme/shop (ID "42"). The given claims override
// or add to those defaults.
func (a *Actions) Job(claims Claims) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	bearer := rand.Text()
	a.jobs[bearer] = claims
	// The URL must already have a query string, because GitHub's client (actions/toolkit) just appends "&audience=...".
	return []string{"ACTIONS_ID_TOKEN_REQUEST_URL=" + a.URL + "/idtoken?api-version=2.0",
		"ACTIONS_ID_TOKEN_REQUEST_TOKEN=" + bearer}
}

// Token returns the token that a Job with these claims would get for an audience.
func (a *Actions) Token(t testing.TB, audience string, claims Claims) string {
	t.Helper()
	return a.Sign(t, a.claims(audience, claims))
}

// FailNext makes the given number of token requests fail with HTTP 503. GitHub's own client (actions/toolkit) retries
// after that status.
func (a *Actions) FailNext(requests int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failures = requests
}

func (a *Actions) token(w http.ResponseWriter, r *http.Request) {
	scheme, bearer, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	a.mu.Lock()
	job, known := a.jobs[bearer]
	a.failures--
	fails := a.failures >= 0
	a.mu.Unlock()

	token, err := a.sign(a.claims(r.FormValue("audience"), job))
	switch {
	case fails || err != nil:
		w.WriteHeader(http.StatusServiceUnavailable)
	case !known || !strings.EqualFold(scheme, "Bearer"):
		w.WriteHeader(http.StatusUnauthorized)
	case !r.Form.Has("api-version"):
		w.WriteHeader(http.StatusBadRequest)
	default:
		writeJSON(w, Claims{"value": token})
	}
}

func (a *Actions) claims(audience string, job Claims) Claims {
	now, _ := a.clock()
	const workflow = "acme/shop/.github/workflows/deploy.yml@refs/heads/main"
	claims := Claims{"iss": a.URL, "aud": cmp.Or(audience, "https://github.com/acme"), "jti": rand.Text(),
		"iat": now.Unix(), "nbf": now.Add(-10 * time.Minute).Unix(), "exp": now.Add(5 * time.Minute).Unix(),
		"repository": "acme/shop", "repository_id": "42", "repository_owner": "acme", "repository_owner_id": "7",
		"repository_visibility": "private", "ref": "refs/heads/main", "ref_type": "branch",
		"sha": strings.Repeat("5a", 20), "event_name": "push", "actor": "octocat", "actor_id": "12",
		"workflow": "deploy", "workflow_ref": workflow, "job_workflow_ref": workflow, "head_ref": "", "base_ref": "",
		"run_id": "1001", "run_number": "10", "run_attempt": "1", "runner_environment": "github-hosted"}
	maps.Copy(claims, job)
	if claims["sub"] == nil {
		claims["sub"] = fmt.Sprintf("repo:%s:ref:%s", claims["repository"], claims["ref"])
	}
	return claims
}
