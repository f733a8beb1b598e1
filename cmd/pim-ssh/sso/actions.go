package sso

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// GitHub Actions and Forgejo set these environment variables to tell a job how to get OIDC tokens.
const (
	actionsURL    = "ACTIONS_ID_TOKEN_REQUEST_URL"
	actionsBearer = "ACTIONS_ID_TOKEN_REQUEST_TOKEN"
)

// actionsPauses are the delays between retries of the token service, so that a short outage does not fail the job.
var actionsPauses = []time.Duration{100 * time.Millisecond, time.Second, 4 * time.Second}

// actionsSalt returns the salt that is stored with a CI job's login. The salt is not random, but derived from the CI
// runner's secret bearer token, which is the same in all steps of a job. A later step can therefore compute the salt
// again, to check whether a saved login belongs to the same job.
func actionsSalt(bearer string, key statement.Key) string {
	mac := hmac.New(sha256.New, []byte(bearer))
	mac.Write([]byte("pim-ssh-job-salt " + key))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// actionsToken requests an OIDC token for this CI job from GitHub Actions or Forgejo. audience becomes the token's
// "aud" claim.
func actionsToken(ctx context.Context, getenv func(string) string, p *Provider, audience string) (string, error) {
	address := getenv(actionsURL)
	bearer := getenv(actionsBearer)
	switch {
	case address == "" || bearer == "":
		return "", cli.Usage("on GitHub, give the job permissions: {id-token: write}; on Forgejo, set "+
			"enable-openid-connect: true; on other CI systems, add --token-command",
			"cannot get an OIDC token for this job: %s or %s is not set", actionsURL, actionsBearer)
	case !IsHTTPS(address):
		return "", cli.Invalid("configure the CI server to use TLS", "%s is not an https URL", actionsURL)
	}

	separator := "?"
	if strings.Contains(address, "?") {
		separator = "&"
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address+separator+"audience="+url.QueryEscape(audience), nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+bearer)
	request.Header.Set("Accept", "application/json")

	answer, err := doWithRetries(p.HTTP, request)
	var token string
	if err == nil {
		defer answer.Body.Close()
		token, err = readActionsAnswer(answer)
	}
	if err != nil {
		return "", p.ExplainError("did not issue a token for this job", err)
	}
	return token, nil
}

// doWithRetries sends a request and retries on errors. It also retries on 403, which GitHub briefly returns to a job that
// has just left a queue.
func doWithRetries(client *http.Client, request *http.Request) (*http.Response, error) {
	for _, pause := range actionsPauses {
		if answer, err := client.Do(request); err == nil {
			if answer.StatusCode != http.StatusForbidden {
				return answer, nil
			}
			answer.Body.Close()
		}
		backoff.Sleep(request.Context(), pause) // if the context has ended, the next attempt fails
	}
	return client.Do(request)
}

func readActionsAnswer(answer *http.Response) (string, error) {
	if answer.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the server returned %d %s", answer.StatusCode, http.StatusText(answer.StatusCode))
	}
	var body struct {
		Token string `json:"value"`
	}
	if err := json.UnmarshalRead(answer.Body, &body); err != nil || body.Token == "" {
		return "", errors.New("the response is not a JSON object with a \"value\" field")
	}
	return body.Token, nil
}
