package sso

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
)

func TestInvalidOIDCDiscoveryDocumentIsRejected(t *testing.T) {
	t.Parallel()
	for want, answer := range map[string]func(w http.ResponseWriter, self string){
		"endpoints that do not use https": func(w http.ResponseWriter, self string) {
			fmt.Fprintf(w, `{"issuer":%q,"authorization_endpoint":"file:///etc/passwd","token_endpoint":%[1]q}`, self)
		},
		// https://github.com/coreos/go-oidc/issues/121
		"in Azure AD B2C, set the Issuer (iss) claim": func(w http.ResponseWriter, self string) {
			fmt.Fprintf(w, `{"issuer":"%s/4c2f1234/v2.0/"}`, self)
		},
		"is not below the issuer is not supported": func(w http.ResponseWriter, _ string) { w.WriteHeader(http.StatusNotFound) },
		// https://github.com/MicrosoftDocs/azure-docs/issues/95994
		"multi-tenant endpoints are not supported": func(w http.ResponseWriter, self string) {
			fmt.Fprintf(w, `{"issuer":"%s/{tenantid}/v2.0"}`, self)
		},
		"body too large": func(w http.ResponseWriter, _ string) { w.Write(make([]byte, maxAnswer+1)) },
		"is down or cannot be reached: the server returned": func(w http.ResponseWriter, _ string) { w.WriteHeader(http.StatusBadGateway) },
		"does not serve an openid-configuration": func(w http.ResponseWriter, _ string) {
			http.Error(w, strings.Repeat("long ", 1000), http.StatusNotFound)
		},
	} {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { answer(w, "https://"+r.Host) }))
		ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		_, err := Discover(t.Context(), "corp", policy.Issuer{URL: server.URL, CA: string(ca), Client: "us"})
		server.Close()
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 2*maxQuoted {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
