package sso

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"

	"pim-ssh/broker"
	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

const (
	maxAnswer = 1 << 20 // maximum bytes to read from a provider's response
	maxQuoted = 300     // maximum bytes of a response to quote in an error
)

// Provider is an identity provider from the policy, together with its discovery document.
type Provider struct {
	Name statement.IssuerName // the provider's name in the policy; it hides Issuer.Name, which names a claim
	policy.Issuer
	HTTP      *http.Client
	Discovery discovery
}

// discovery holds the fields that we use from a provider's openid-configuration.
type discovery struct {
	AuthURL          string   `json:"authorization_endpoint"`
	TokenURL         string   `json:"token_endpoint"`
	KeysURL          string   `json:"jwks_uri"`
	ChallengeMethods []string `json:"code_challenge_methods_supported"`
	Algorithms       []string `json:"id_token_signing_alg_values_supported"`
}

func newProvider(name statement.IssuerName, entry policy.Issuer) (*Provider, error) {
	client, err := issuer.UserClient(entry.CA)
	if err != nil {
		return nil, err
	}
	client.Transport = boundedTransport{client.Transport}
	return &Provider{Name: name, Issuer: entry, HTTP: client}, nil
}

// discoveryLimit is the hint to show if an identity provider's OIDC discovery document is not under its issuer URL.
//
// We refuse such providers on purpose. Azure AD B2C is an example: by default, each of its login flows has a separate
// discovery document, but all flows have the same issuer. If we trusted that issuer, we would also accept tokens from
// the public sign-up flow.
const discoveryLimit = "a discovery document that is not below the issuer is not supported; in Azure AD B2C, set the " +
	"Issuer (iss) claim to the form with /tfp/"

// Discover asks a provider for its endpoints.
func Discover(ctx context.Context, name statement.IssuerName, entry policy.Issuer) (*Provider, error) {
	p, err := newProvider(name, entry)
	if err != nil {
		return nil, err
	}

	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.HTTP), entry.URL)
	if err == nil {
		err = found.Claims(&p.Discovery)
	}

	var other *oidc.IssuerMismatchError
	switch {
	case errors.As(err, &other) && strings.Contains(other.Discovered, "{tenantid}"):
		return nil, cli.Invalid("ask a steward to correct url in the policy",
			"multi-tenant endpoints are not supported: the url of %s must contain your tenant ID, as in %q", name, Excerpt(other.Discovered))
	case other != nil && strings.TrimSuffix(other.Discovered, "/") == strings.TrimSuffix(entry.URL, "/"):
		return nil, cli.Invalid("ask a steward to correct url in the policy", "%s reports its issuer as %q, but its "+
			"url in the policy is %q: the final slash must match too", name, Excerpt(other.Discovered), entry.URL)
	case other != nil:
		return nil, cli.Invalid("ask a steward to correct url in the policy", "%s reports its issuer as %q, but its "+
			"url in the policy is %q (%s)", name, Excerpt(other.Discovered), entry.URL, discoveryLimit)
	case err != nil:
		return nil, p.ExplainError("does not serve an openid-configuration at its url ("+discoveryLimit+")", err)
	case entry.Client != "" && !(IsHTTPS(p.Discovery.AuthURL) && IsHTTPS(p.Discovery.TokenURL)):
		return nil, cli.Invalid("ask the identity provider's administrator to correct its base URL",
			"%s advertises endpoints that do not use https: %q and %q", name, Excerpt(p.Discovery.AuthURL), Excerpt(p.Discovery.TokenURL))
	}
	return p, nil
}

// IsHTTPS reports whether address is an https URL. The check also stops a provider from passing a file name or an
// option to the browser command.
func IsHTTPS(address string) bool {
	u, err := url.Parse(address)
	return err == nil && u.Scheme == "https" && u.Host != ""
}

// ExplainError turns the error from a call to the identity provider into a message for the user. It recognises an untrusted
// TLS certificate and an outage. Any other error counts as a bad response, and is described by the text in the
// "otherwise" argument.
func (p *Provider) ExplainError(otherwise string, err error) error {
	var (
		certificate *tls.CertificateVerificationError
		unanswered  *url.Error
	)
	switch {
	case errors.As(err, &certificate):
		return cli.Denied(issuer.CertificateHint, "cannot verify the TLS certificate of %s: %v", p.Name, certificate.Err)
	case errors.As(err, &unanswered):
		return ProviderDownError(p.Name, p.URL, unanswered.Err)
	}
	return cli.Invalid("ask a steward to compare the policy's issuers section with the identity provider's configuration", "%s %s: %s", p.Name,
		otherwise, Excerpt(err.Error()))
}

// ProviderDownError returns the error for an identity provider that is unavailable. Its hint says what still works.
func ProviderDownError(name statement.IssuerName, address string, cause error) error {
	return broker.Refusef(broker.Unavailable,
		"again later; active grants, unexpired SSO sessions and keys listed in the policy still work in the meantime",
		"identity provider %s at %s %w: %s", name, address, cli.ErrProviderDown, Excerpt(cause.Error()))
}

// Excerpt shortens text from an identity provider to one line that fits in a message.
func Excerpt(answer string) string {
	return text.Shorten(strings.Join(strings.Fields(answer), " "), maxQuoted)
}

// boundedTransport limits the size of responses, which go-oidc would otherwise read in full. It also turns 5xx and 429
// responses into transport errors, so that they count as outages.
type boundedTransport struct{ next http.RoundTripper }

func (b boundedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	answer, err := b.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if status := answer.StatusCode; status >= http.StatusInternalServerError || status == http.StatusTooManyRequests {
		answer.Body.Close()
		return nil, fmt.Errorf("the server returned %d %s", status, http.StatusText(status))
	}
	answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswer)
	return answer, nil
}
