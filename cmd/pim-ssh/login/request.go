package login

import (
	"fmt"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-json-experiment/json/jsontext"
	"golang.org/x/oauth2"
)

// minMaxAge is the smallest max_age that is sent. Some providers check max_age again at the end of their login pages,
// and make a user who took longer start over.
const minMaxAge = defaultTimeout

// googleIssuer is Google's issuer URL. Google does not offer prompt=login, or any other way to make a user authenticate
// again.
const googleIssuer = "https://accounts.google.com"

// parameters returns the OIDC parameters of the authorisation request.
func (f codeFlow) parameters() []oauth2.AuthCodeOption {
	all := []oauth2.AuthCodeOption{oidc.Nonce(f.nonce)}
	set := func(name, value string) { all = append(all, oauth2.SetAuthURLParam(name, value)) }
	set("max_age", fmt.Sprint(int64(max(f.maxAge, minMaxAge)))) // Sending max_age also makes the provider include the auth_time claim.
	if f.maxAge < minMaxAge && f.URL != googleIssuer {
		set("prompt", "login")
	}
	return all
}

// mfaParameters returns the OIDC parameters that request the MFA that the policy requires. OIDC has no way to request a
// value of the amr claim.
func (f codeFlow) mfaParameters() (all []oauth2.AuthCodeOption) {
	if classes := f.SecondFactor["acr"]; len(classes) > 0 {
		all = append(all, oauth2.SetAuthURLParam("acr_values", strings.Join(classes, " ")))
	}
	// Entra ID shows its own error page to a user who cannot satisfy an authentication context, so only a fresh login
	// requests one.
	if contexts := f.SecondFactor["acrs"]; len(contexts) > 0 && f.fresh {
		value, _ := jsontext.AppendQuote(nil, contexts[0]) // cannot fail: all text in a policy is valid UTF-8
		all = append(all, oauth2.SetAuthURLParam("claims", fmt.Sprintf(`{"id_token":{"acrs":{"essential":true,"value":%s}}}`, value)))
	}
	return all
}
