package login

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
	"pim-ssh/broker/idtoken/issuer"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

const (
	maxAnswer = 1 << 20 // bytes that are read of a provider's answer
	maxQuoted = 300     // bytes of it that an error shows
	checkHint = "pim-ssh login --check"
)

// provider is an issuer of the policy, with what it says of itself.
type provider struct {
	name statement.IssuerName
	policy.Issuer
	client *http.Client
	says   discovery
}

// discovery is what we read of a provider's openid-configuration.
type discovery struct {
	AuthURL          string   `json:"authorization_endpoint"`
	TokenURL         string   `json:"token_endpoint"`
	KeysURL          string   `json:"jwks_uri"`
	ChallengeMethods []string `json:"code_challenge_methods_supported"`
	Algorithms       []string `json:"id_token_signing_alg_values_supported"`
}

func newProvider(name statement.IssuerName, entry policy.Issuer) (*provider, error) {
	client, err := issuer.HTTPClient(entry.CA, nil)
	if err != nil {
		return nil, err
	}
	client.Transport = bounded{client.Transport}
	return &provider{name: name, Issuer: entry, client: client}, nil
}

// discover asks a provider for its endpoints.
func discover(ctx context.Context, name statement.IssuerName, entry policy.Issuer) (*provider, error) {
	p, err := newProvider(name, entry)
	if err != nil {
		return nil, err
	}
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), entry.URL)
	if err == nil {
		err = found.Claims(&p.says)
	}
	var other *oidc.IssuerMismatchError
	switch {
	case errors.As(err, &other):
		return nil, cli.Invalid("ask a steward to correct url in the policy", "%s calls itself %q, and its url in the policy is %q",
			name, quoted(other.Discovered), entry.URL)
	case err != nil:
		return nil, p.failure("has no openid-configuration below its url", err)
	case entry.Client != "" && !(isHTTPS(p.says.AuthURL) && isHTTPS(p.says.TokenURL)):
		return nil, cli.Invalid("ask its administrator to correct the provider's own address",
			"%s names endpoints that are not https: %q and %q", name, quoted(p.says.AuthURL), quoted(p.says.TokenURL))
	}
	return p, nil
}

// isHTTPS also keeps a provider from handing a file or an option to the program that opens addresses.
func isHTTPS(address string) bool {
	u, err := url.Parse(address)
	return err == nil && u.Scheme == "https" && u.Host != ""
}

// failure tells an outage from a certificate that we refuse, and both from an answer that will not do.
func (p *provider) failure(otherwise string, err error) error {
	var (
		certificate *tls.CertificateVerificationError
		unanswered  *url.Error
	)
	switch {
	case errors.As(err, &certificate):
		return cli.Denied("check this machine's clock and proxy; for a private CA, stewards add ca to the issuer",
			"the TLS certificate of %s is refused: %v", p.name, certificate.Err)
	case errors.As(err, &unanswered):
		return providerDown(p.name, p.URL, unanswered.Err)
	}
	return cli.Invalid("ask a steward to compare the issuer in the policy with the provider's set-up", "%s %s: %s", p.name,
		otherwise, quoted(err.Error()))
}

func providerDown(name statement.IssuerName, address string, cause error) error {
	return broker.Refusef(broker.Unavailable,
		"again when it answers; running grants, a sign-in that has not ended, and keys that the policy lists work without it",
		"the provider %s at %s %w: %s", name, address, cli.ErrProviderDown, quoted(cause.Error()))
}

func quoted(answer string) string {
	return text.Shorten(strings.Join(strings.Fields(answer), " "), maxQuoted)
}

// bounded cuts long answers, which go-oidc would read whole, and makes a server's failure an error of the connection.
type bounded struct{ next http.RoundTripper }

func (b bounded) RoundTrip(request *http.Request) (*http.Response, error) {
	answer, err := b.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if status := answer.StatusCode; status >= http.StatusInternalServerError || status == http.StatusTooManyRequests {
		answer.Body.Close()
		return nil, fmt.Errorf("it answers %d %s", status, http.StatusText(status))
	}
	answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswer)
	return answer, nil
}
