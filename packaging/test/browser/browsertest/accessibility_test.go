//go:build browser

package browsertest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/cmd/pim-ssh/layout"
)

const faultyStyle = `
	body { color: #000; background: #fff }
	li { content-visibility: auto; contain-intrinsic-size: auto 8rem; padding: 3rem }
	.tiny { display: block; width: 10px; height: 10px; padding: 0 }
	@media (prefers-color-scheme: dark) {
		body { color: #fff; background: #000 }
		.dim { color: #333 }
		.black { color: #000 }
	}`

// servePage serves one HTML page with the web UI's Content Security Policy, and returns its URL.
func servePage(t *testing.T, body string) string {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		layout.Headers(w.Header())
		switch r.URL.Path {
		case "/":
			fmt.Fprintf(w, `<!doctype html><html lang="en"><title>Test</title><link rel="stylesheet" href="style.css">%s`, body)
		case "/style.css":
			w.Header().Set("Content-Type", "text/css")
			io.WriteString(w, faultyStyle)
		}
	}))
	t.Cleanup(site.Close)
	return site.URL
}

func TestAccessibilityCheckerDetectsKnownViolations(t *testing.T) {
	const (
		unnamed = `^button-name: #bad \(<button.*does not have inner text`
		dim     = `^color-contrast: #bad .*#333333.*#000000`
		tiny    = `^target-size: .*insufficient size`
	)
	rows := strings.Repeat(`<li><span>db1</span> <button>Revoke</button></li>`, 500)
	browser := Start(t)
	for name, c := range map[string]struct {
		body        string
		light, dark []string // a pattern for each violation
	}{
		"a clean page":                    {body: `<h1>Request</h1><label>Reason <input></label><p><button>Send</button>`},
		"a button without a name":         {`<button id="bad"></button>`, []string{unnamed}, []string{unnamed}},
		"low contrast in dark mode":       {`<p id="bad" class="dim">expired`, nil, []string{dim}},
		"low contrast of a single digit":  {`<p id="bad" class="dim">3`, nil, []string{dim}},
		"text in its background's colour": {`<p id="bad" class="black">expired`, nil, []string{`^color-contrast: #bad .*1:1`}},
		"targets too small for WCAG 2.2": {strings.Repeat(`<button class="tiny" aria-label="Close"></button>`, 2),
			[]string{tiny, tiny}, []string{tiny, tiny}},
		"a tall row outside the window": {
			strings.Repeat("<br>", 200) + `<ul><li>` + strings.Repeat("<br>", 12) + `<p id="bad" class="dim">expired</p>` + rows,
			nil, []string{dim}},
		"faulty rows deep in a long list": {
			`<ul>` + rows + `<li><span class="dim">db1</span> <button>Revoke</button></li>` +
				rows + `<li><span>db1</span> <button></button></li></ul>`,
			[]string{"^button-name"}, []string{"^button-name", "^color-contrast"}},
	} {
		t.Run(name, func(t *testing.T) {
			tab := browser.Tab(t, Phone)
			tab.Open(servePage(t, c.body))
			tab.Fetched()
			const markup = "document.documentElement.outerHTML + document.adoptedStyleSheets.length"
			before := Eval[string](tab, markup)
			wantViolations(t, tab, c.light)
			tab.Dark(true)
			wantViolations(t, tab, c.dark)

			if Eval[string](tab, markup) != before {
				t.Error("the check changed the page")
			}
			for _, left := range append(tab.Problems(), tab.Fetched()...) {
				if !strings.HasSuffix(left, "/favicon.ico") { // Chromium fetches it after the page has loaded
					t.Errorf("the check left %s", left)
				}
			}
			if Eval[bool](tab, `document.head.appendChild(document.createElement("script")).text = "ran = 1"; !!window.ran`) {
				t.Error("the content policy no longer stops an inline script")
			}
		})
	}
}

func wantViolations(t *testing.T, tab *Tab, patterns []string) {
	t.Helper()
	matches := func(violation, pattern string) bool { return regexp.MustCompile(pattern).MatchString(violation) }
	if got := tab.AccessibilityViolations(); !slices.EqualFunc(got, patterns, matches) {
		t.Errorf("got the violations %q, want %q", got, patterns)
	}
}
