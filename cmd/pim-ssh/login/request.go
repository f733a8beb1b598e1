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

// mfaParameters returns the OIDC parameters that ask the identity provider for the MFA that the policy requires. It
// covers the acr and acrs claims. The policy can also require an amr claim, but OIDC has no parameter to ask for that.
func (f codeFlow) mfaParameters() (all []oauth2.AuthCodeOption) {
	if classes := f.SecondFactor["acr"]; len(classes) > 0 {
		all = append(all, oauth2.SetAuthURLParam("acr_values", strings.Join(classes, " ")))
	}
	// The acrs claim names an Entra ID "authentication context", such as a kind of MFA. Ask for it only if the user or
	// a role asked to authenticate again. A user who cannot meet the requirement gets stuck on Entra ID's error page.
	if contexts := f.SecondFactor["acrs"]; len(contexts) > 0 && f.fresh {
		value, _ := jsontext.AppendQuote(nil, contexts[0]) // cannot fail: all text in a policy is valid UTF-8
		all = append(all, oauth2.SetAuthURLParam("claims", fmt.Sprintf(`{"id_token":{"acrs":{"essential":true,"value":%s}}}`, value)))
	}
	return all
}
