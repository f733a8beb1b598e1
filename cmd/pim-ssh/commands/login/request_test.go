package login

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/sso"
)

// Providers that check max_age again after the password send a slow user back to the login page:
// https://github.com/DuendeArchive/Support/issues/931
func TestReauthenticationSendsMaxAgeOfAtLeastFiveMinutes(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		edit   func(*computer, *policy.Document)
		args   []string
		prompt string
	}{
		"a plain login":   {},
		"--fresh":         {nil, []string{"--fresh"}, "login"},
		"--check":         {nil, []string{"--check"}, "login"},
		"a short session": {withCorp(func(corp *policy.Issuer) { corp.Lasts = 3600 }), nil, "login"},
	} {
		c := newComputer(t, test.edit)
		address, ended := c.startLogin(t.Context(), test.args...)
		query := address.Query()
		if age, _ := strconv.Atoi(query.Get("max_age")); age < 300 || query.Get("prompt") != test.prompt || query.Has("acr_values") {
			t.Errorf("%s requests %v", name, query)
		}
		c.browse(address.String(), "You can close this page")
		if output := (<-ended).want(0).output; strings.Contains(output, "did not ask") {
			t.Errorf("%s: %s", name, output)
		}
	}
}

// https://github.com/kanidm/kanidm/issues/3206
func TestFreshLoginWarnsIfProviderDidNotReauthenticateUser(t *testing.T) {
	t.Parallel()
	before := time.Now().Add(-4 * time.Minute).Unix()
	c := newComputer(t, withTokenClaims(func(c issuertest.Claims) { c["auth_time"] = before }))
	c.login(c.chain, "--fresh").want(0, "corp did not ask you to authenticate again")
}

func TestLoginAsksProviderForMFAClaimsThatPolicyRequires(t *testing.T) {
	t.Parallel()
	c := newComputer(t, withCorp(func(corp *policy.Issuer) {
		corp.SecondFactor = map[string][]string{"acr": {"gold", "silver"}, "acrs": {"c1"}}
	}))
	const context = `{"id_token":{"acrs":{"essential":true,"value":"c1"}}}`
	for flag, claims := range map[string]string{"--fresh=false": "", "--fresh": context, "--check": context} {
		address, ended := c.startLogin(t.Context(), flag)
		if query := address.Query(); query.Get("acr_values") != "gold silver" || query.Get("claims") != claims {
			t.Errorf("%s requests %v", flag, query)
		}
		c.browse(address.String(), "You can close this page")
		(<-ended).want(0)
	}
}

func TestUserWhoCannotUseMFAStillLogsIn(t *testing.T) {
	t.Parallel()
	c := newComputer(t, withCorp(func(corp *policy.Issuer) { corp.SecondFactor = map[string][]string{"acr": {issuertest.UnmetACR}} }))
	c.login(c.chain).want(0, "unmet_authentication_requirements", "without requesting MFA")
	if c.signedIn().SecondFactor {
		t.Error("the session counts as MFA")
	}
}

// https://github.com/hashicorp/vault/issues/26101
func TestCORSPreflightRequestDoesNotAbortLogin(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	address, ended := c.startLogin(t.Context())
	back, err := c.corp.Redirect("zoe", address.String())
	c.must(err)
	answer, err := http.DefaultClient.Do(&http.Request{Method: http.MethodOptions, URL: back})
	c.must(err)
	answer.Body.Close()
	c.browse(back.String(), "You are logged in")
	(<-ended).want(0)
}

// Google's values of prompt are none, consent and select_account.
func TestLoginOmitsTheOIDCPromptParameterForGoogle(t *testing.T) {
	f := codeFlow{Provider: &sso.Provider{Issuer: policy.Issuer{URL: "https://accounts.google.com"}}, fresh: true}
	if address := f.config("").AuthCodeURL("", f.parameters()...); strings.Contains(address, "prompt") {
		t.Error(address)
	}
}

func FuzzParsePasted(f *testing.F) {
	f.Add("\x1b[200~\"", "a/b c", "ours")
	f.Add("/callback?state=ours&", "1", "other")
	f.Fuzz(func(t *testing.T, before, code, state string) {
		back := callback{state: "ours"}
		line := strings.ReplaceAll(before, "\n", "") + back.address() + "?" + url.Values{"code": {code}, "state": {state}}.Encode()
		if answer, ok := back.parsePasted(line + "\x1b[201~"); ok != (state == "ours") || answer.Get("code") != code {
			t.Errorf("%q gives %v, %v", line, answer, ok)
		}
	})
}
