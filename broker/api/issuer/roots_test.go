package issuer_test

import (
	"crypto/x509"
	"net/http"
	"testing"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/api/issuer/issuertest"
)

func TestOnlyUsersTrustSystemCAsInAdditionToTheProvidersConfiguredCA(t *testing.T) {
	corp := issuertest.New(t)
	rootsOf := func(client *http.Client, err error) *x509.CertPool {
		if err != nil {
			t.Fatal(err)
		}
		return client.Transport.(*http.Transport).TLSClientConfig.RootCAs
	}
	both, err := x509.SystemCertPool()
	if err != nil || !both.AppendCertsFromPEM([]byte(corp.CA)) || !rootsOf(issuer.UserClient(corp.CA)).Equal(both) {
		t.Errorf("users do not trust ca and the system's roots (%v)", err)
	}
	only := x509.NewCertPool()
	if !only.AppendCertsFromPEM([]byte(corp.CA)) || !rootsOf(issuer.HTTPClient(corp.CA, nil)).Equal(only) {
		t.Error("brokers and hosts do not trust exactly ca")
	}
	if set, err := issuer.FetchAsUser(t.Context(), corp.Issuer().KeySource()); err != nil || len(set.Keys) != 1 {
		t.Error(set, err)
	}
}
