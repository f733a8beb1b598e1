package login

import (
	"encoding/json/jsontext"
	"fmt"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// minMaxAge is the smallest value that we send as the OIDC parameter max_age, which limits how long ago the user may
// have authenticated. Some providers check max_age again when the user finishes their login pages. With a very small
// value, a slow user would fail that check and have to start over.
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

// mfaParameters returns the OIDC parameters that ask the identity provider for the MFA that the policy requires.
//
// The policy can require proof of MFA in three claims of the ID token: acr, acrs and amr. Only the first two are
// requested here, because OIDC has no parameter for amr.
func (f codeFlow) mfaParameters() (all []oauth2.AuthCodeOption) {
	if classes := f.SecondFactor["acr"]; len(classes) > 0 {
		all = append(all, oauth2.SetAuthURLParam("acr_values", strings.Join(classes, " ")))
	}
	// Entra ID uses the acrs claim for an "authentication context", which is a requirement such as a certain kind of
	// MFA. Requesting it is risky, because a user who cannot meet the requirement gets stuck on Entra ID's error page.
	// So request it only if the user or a role explicitly asked for a new authentication (f.fresh).
	if contexts := f.SecondFactor["acrs"]; len(contexts) > 0 && f.fresh {
		value, _ := jsontext.AppendQuote(nil, contexts[0]) // cannot fail: all text in a policy is valid UTF-8
		all = append(all, oauth2.SetAuthURLParam("claims", fmt.Sprintf(`{"id_token":{"acrs":{"essential":true,"value":%s}}}`, value)))
	}
	return all
}
