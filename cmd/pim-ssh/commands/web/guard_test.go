package web

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

func TestThreat_WebUIRefusesWrongSecretHostOrOrigin(t *testing.T) {
	s := &server{at: netip.MustParseAddrPort("127.0.0.1:4711"), secret: "SECRET"}
	guarded := s.guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
		io.WriteString(w, "inside "+r.URL.Path)
	}))
	const own = "http://127.0.0.1:4711"
	for name, c := range map[string]struct {
		method, url, header string
		size, want          int
	}{
		"the whole address reads":            {"GET", own + "/SECRET/inbox", "", 0, 200},
		"its own form posts":                 {"POST", own + "/SECRET/inbox", "Sec-Fetch-Site: same-origin", maxForm, 200},
		"a form that is too large":           {"POST", own + "/SECRET/inbox", "Sec-Fetch-Site: same-origin", maxForm + 1, 413},
		"no secret":                          {"GET", own + "/", "", 0, 403},
		"a part of the secret":               {"GET", own + "/SECRE/inbox", "", 0, 403},
		"more than the secret":               {"GET", own + "/SECRETinbox", "", 0, 403},
		"the secret in the query":            {"GET", own + "/inbox?/SECRET/", "", 0, 403},
		"a name that resolves to loopback":   {"GET", "http://rebound.test:4711/SECRET/inbox", "", 0, 421},
		"another port's name":                {"GET", "http://127.0.0.1:80/SECRET/inbox", "", 0, 421},
		"another site's form":                {"POST", own + "/SECRET/decide", "Sec-Fetch-Site: cross-site", 0, 403},
		"another port's form":                {"POST", own + "/SECRET/decide", "Sec-Fetch-Site: same-site", 0, 403},
		"another port's form in old browser": {"POST", own + "/SECRET/decide", "Origin: http://127.0.0.1:8080", 0, 403},
	} {
		r := httptest.NewRequest(c.method, c.url, strings.NewReader(strings.Repeat("x", c.size)))
		if key, value, has := strings.Cut(c.header, ": "); has {
			r.Header.Set(key, value)
		}
		w := httptest.NewRecorder()
		guarded.ServeHTTP(w, r)
		body := w.Body.String()
		if w.Code != c.want || (body == "inside /inbox") != (c.want == 200 || c.want == 413) || strings.Contains(body, s.secret) {
			t.Errorf("%s: %d %q, want %d", name, w.Code, body, c.want)
		}
		for key, want := range map[string]string{"Content-Security-Policy": "frame-ancestors 'none'",
			"Cache-Control": "no-store", "Referrer-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin"} {
			if got := w.Header().Get(key); !strings.Contains(got, want) || strings.Contains(got, "unsafe") {
				t.Errorf("%s: %s is %q", name, key, got)
			}
		}
		if cookie := w.Header().Get("Set-Cookie"); cookie != "" {
			t.Errorf("%s: sets a cookie, which other ports would get: %s", name, cookie)
		}
	}
}
