//go:build browser

package browsertest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

// The pages' tests pass when these lists are empty, so the lists must be seen to fill.
func TestBrowserHarnessCapturesConsoleErrorsAndFetches(t *testing.T) {
	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "script-src 'none'")
		io.WriteString(w, `<!doctype html><p>hello</p><script>1</script><img src="https://elsewhere.invalid/a">`)
	}))
	defer site.Close()
	tab := Start(t).Phone(t, NewPasskey(t, "page.test"))
	tab.Open(strings.Replace(site.URL, "127.0.0.1", "page.test", 1))
	tab.WaitText("hello")
	tab.Picture(filepath.Join(t.TempDir(), "page.png"))
	problems := strings.Join(tab.Problems(), "\n")
	for _, want := range []string{"Content Security Policy", "ERR_NAME_NOT_RESOLVED"} {
		if !strings.Contains(problems, want) {
			t.Errorf("the console lacks %q:\n%s", want, problems)
		}
	}
	if fetched := strings.Join(tab.Fetched(), " "); !strings.Contains(fetched, "elsewhere.invalid") {
		t.Errorf("fetched only %s", fetched)
	}
	const sign = `navigator.credentials.get({publicKey: {challenge: new Uint8Array(16)}}).then(c => c.type)`
	if kind := Eval[string](tab, sign); kind != "public-key" {
		t.Errorf("the authenticator answered with a %q", kind)
	}
}
