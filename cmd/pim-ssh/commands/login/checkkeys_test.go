package login

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/sso"
)

// Entra serves the signing keys of one application at keys?appid=ID, which the tenant's discovery document does not name.
func TestSSOCheckAcceptsWorkingKeysThatOIDCDiscoveryDoesNotList(t *testing.T) {
	t.Parallel()
	c := newComputer(t, withCorp(func(corp *policy.Issuer) { corp.KeysURL += "?appid=" + corp.Client }))
	c.login("--check", c.chain).want(0, "is valid")

	application := issuertest.New(t)
	keys, err := issuer.ParseKeySet(application.KeySet())
	c.must(err)
	p, err := sso.Discover(t.Context(), "corp", policy.Issuer{URL: c.corp.URL, CA: c.corp.CA, Keys: keys})
	c.must(err)
	r := report{}
	listed := trial{providerKeys: keys}
	listed.head.SignIn.Token = application.Sign(t, issuertest.Claims{"sub": "zoe"})
	r.compareKeys(t.Context(), p, listed)
	if len(r.Problems) > 0 || len(r.Warnings) != 1 {
		t.Errorf("with the application's key listed in the policy: %+v", r)
	}
}

// A user sees a certificate that ca does not verify if a proxy replaces it, or if ca is for a proxy that only others use.
func TestLoginTrustsSystemRootCAsAsWellAsPolicyCA(t *testing.T) {
	t.Parallel()
	other := issuertest.New(t).CA
	trusting := func(c *computer, roots string) {
		c.variables["SSL_CERT_DIR"] = t.TempDir()
		c.must(os.WriteFile(filepath.Join(c.variables["SSL_CERT_DIR"], "roots.pem"), []byte(roots), 0o600))
	}
	c := newComputer(t, withCorp(func(corp *policy.Issuer) { corp.CA = other }))
	c.runShell("login").want(3, "cannot verify the TLS certificate of corp", "this computer's trust store")
	trusting(c, c.corp.CA)
	c.runShell("login").want(0, "zoe@corp")
	c.runShell("login --check").want(1, "zoe@corp", "problem: ca: ca alone does not verify", "has 1 problem")

	c = newComputer(t, nil)
	trusting(c, other)
	c.runShell("login && login --check").want(0, "is valid")
}

func TestUntrustedJWKSCertificateIsReportedAsTLSErrorNotOutage(t *testing.T) {
	t.Parallel()
	c := newComputer(t, withCorp(func(corp *policy.Issuer) { corp.KeysURL = issuertest.New(t).KeysURL }))
	c.login(c.chain).want(69, "cannot verify the TLS certificate of corp", "this computer's trust store")
}
