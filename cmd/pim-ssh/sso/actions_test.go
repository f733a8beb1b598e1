package sso

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestCIJobRetriesTransientTokenServiceErrors(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]int{
		// https://github.com/aws-actions/configure-aws-credentials/issues/469
		"the job still counts as pending": http.StatusForbidden,
		// https://github.com/feldera/feldera/pull/6809
		"an outage":    http.StatusServiceUnavailable,
		"a rate limit": http.StatusTooManyRequests,
	} {
		var asked atomic.Bool
		service := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if !asked.Swap(true) {
				w.WriteHeader(status)
				return
			}
			io.WriteString(w, `{"value":"a.b.c"}`)
		}))
		t.Cleanup(service.Close)
		variables := map[string]string{actionsURL: service.URL, actionsBearer: "secret"}
		p := &Provider{HTTP: &http.Client{Transport: boundedTransport{service.Client().Transport}}}
		if token, err := actionsToken(t.Context(), func(name string) string { return variables[name] }, p, "x"); token != "a.b.c" {
			t.Errorf("%s: %q, %v", name, token, err)
		}
	}
}
