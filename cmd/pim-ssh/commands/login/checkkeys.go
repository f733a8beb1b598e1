package login

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/sso"
)

// fetchKeys returns the identity provider's signing keys, as hosts would see them.
func (r *report) fetchKeys(ctx context.Context, p *sso.Provider) []idtoken.Key {
	if p.KeysURL == "" {
		return p.Keys
	}
	set, err := issuer.FetchAsUser(ctx, p.KeySource())
	if err != nil {
		r.problem("keys", "correct keys in the policy, or fix the identity provider's key set", "%v", err)
	} else if err := checkCA(ctx, p.KeySource()); err != nil {
		r.refused("ca", err)
	}
	return set.Keys
}

// checkCA returns an error if brokers and hosts would refuse the identity provider's TLS certificate, as seen from this
// computer.
func checkCA(ctx context.Context, from policy.KeySource) error {
	if from.CA == "" {
		return nil
	}
	_, err := issuer.Fetch(ctx, from, nil)
	if refused, is := errors.AsType[*tls.CertificateVerificationError](err); is {
		return cli.Denied("if a proxy inspects this computer's TLS, repeat this on the brokers' network before you change "+
			"anything; otherwise add the identity provider's CA to ca, or leave ca out if that CA is public",
			"ca alone does not verify %s, and brokers and hosts trust only ca: %v", sso.Excerpt(from.URL), refused.Err)
	}
	return nil
}

// compareKeys checks that the policy has the same signing keys for the identity provider as the provider publishes. A
// key that is only in the policy is not an error if it signed the test token. Microsoft Entra, for example, signs some
// applications' tokens with keys that are not in its usual key set.
func (r *report) compareKeys(ctx context.Context, p *sso.Provider, t trial) {
	var signer idtoken.Key
	token, err := idtoken.Parse(t.head.SignIn.Token)
	if err == nil {
		signer, err = token.Verify(t.providerKeys)
	}
	switch {
	case p.KeysURL == "":
		r.compareListedKeys(ctx, p, signer)
	case err != nil && p.KeysURL != p.Discovery.KeysURL:
		r.problem("keys", "set keys in the policy to the identity provider's URL",
			"the policy's key set URL is %s, but the identity provider's is %s", p.KeysURL, sso.Excerpt(p.Discovery.KeysURL))
	}
}

func (r *report) compareListedKeys(ctx context.Context, p *sso.Provider, signer idtoken.Key) {
	set, err := issuer.FetchAsUser(ctx, policy.KeySource{URL: p.Discovery.KeysURL, CA: p.CA})
	if err == nil && slices.Contains(p.Keys, signer) && !slices.Contains(set.Keys, signer) {
		err = errors.New("it signs this client's tokens with a key that it does not advertise")
	}
	if err != nil {
		r.warning("keys", "compare them manually", "cannot compare the keys in the policy with the identity "+
			"provider's keys: %s", sso.Excerpt(err.Error()))
		return
	}

	for _, key := range set.Keys {
		if !slices.Contains(p.Keys, key) {
			r.warning("keys", "add it to the policy before the identity provider starts signing with it", "the identity provider's key %q is not in "+
				"the policy", key.ID)
		}
	}
	for _, key := range p.Keys {
		if !slices.Contains(set.Keys, key) {
			r.problem("keys", "remove it from the policy", "the identity provider has retired key %q, but hosts "+
				"still trust it", key.ID)
		}
	}
}
