//go:build browser

package browser

import (
	"cmp"
	"flag"
	"fmt"
	"html"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/packaging/test/browser/browsertest"
)

var picturesDir = flag.String("pictures", "", "draw each view into this directory, an absolute path")

// notFound is the name of the one view that must show an error.
const notFound = "not-found"

// A view is one page to check, with its path relative to the server's root URL.
type view struct {
	name, path  string
	hasUserText bool // the page shows text that users or hosts wrote
}

func (h history) localViews() []view {
	views := []view{{"overview", "overview", false}, {"inbox", "inbox", true}, {"ask", "ask", true}, {"ask-role", "ask?role=" + cmp.Or(string(h.role), "root"), true},
		{"history", "history", true}, {"access", "access", true}, {"hosts", "hosts", false}, {"hosts-found", "hosts?q=db2", false},
		{"alerts", "alerts", false}, {"reviews", "reviews", true}, {"roles", "roles", true},
		{"role", "role?name=" + cmp.Or(string(h.role), "root"), true}, {"user", "user?name=" + cmp.Or(string(h.user), "bob"), true},
		{"revision", "revision", true}, {"record", "record", true}, {"search", "search?" + url.Values{"search": {h.search}, "person": {string(h.user)}}.Encode(), true}}
	if h.waiting == "" {
		return views
	}
	for _, v := range h.more {
		views = append(views, view{name: v.name, path: "request?id=" + v.path})
	}
	live := string(h.live)
	return append(views, []view{{"request", "request?id=" + string(h.waiting), true}, {"grant", "request?id=" + live, true},
		{"denied", "request?id=" + string(h.denied), true},
		{"host", "host?name=" + string(h.host), true}, {"review", "review?id=" + string(h.unreviewed), true},
		{"record-grant", "record-grant?id=" + live, true}, {"recordings", "recordings?id=" + live, false},
		{"playback", "recordings?id=" + live + "&recording=" + string(h.recording), true}}...)
}

func (h history) phoneViews() []view {
	views := []view{{"inbox", "", true}, {"access", "access", true}}
	if h.waiting == "" {
		return views
	}
	for _, v := range h.more {
		views = append(views, view{name: v.name, path: "r/" + v.path})
	}
	return append(views, view{"request", "r/" + string(h.waiting), true}, view{"grant", "r/" + string(h.live.Stem().Request()), true})
}

// TestEveryWebPageFitsTheScreenAndEscapesHTML also draws the pictures of `make pictures`.
func TestEveryWebPageFitsTheScreenAndEscapesHTML(t *testing.T) {
	for name, begin := range map[string]func(testing.TB) history{
		"empty": emptyHistory, "ordinary": ordinaryHistory,
		"hostile": func(t testing.TB) history {
			return crowdedHistory(t, size{waiting: 1000, past: 1000, live: 1000, hosts: 1000})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := begin(t)
			a := &album{t: t, history: name, sheets: map[string][]string{}}
			defer a.drawSheets()
			web := h.startWeb()
			tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
			a.visit(tab, "web", web.address, h.localViews())
			phone := h.startMobileServer()
			a.check(phone, "page", mobileOrigin, view{name: "sign-in"})
			logIn(phone)
			a.visit(phone, "page", mobileOrigin+"/", h.phoneViews())
			if name != "ordinary" {
				return
			}

			a.visit(tab, "web", web.address, []view{{name: notFound, path: "no/such/page"}})
			a.visit(phone, "page", mobileOrigin+"/", []view{{name: notFound, path: "no/such/page"}})

			tab.Open(web.address + "request?id=" + string(h.waiting))
			tab.Click("#decide [value=approve]")
			tab.Wait(`document.querySelector("#waits")`)
			a.check(tab, "web", web.address, view{name: "waits"})
			web.confirm()
			tab.Wait(`document.querySelector("#done")`)
			a.check(tab, "web", web.address, view{name: "done"})

			phone.Open(h.invite())
			a.check(phone, "page", mobileOrigin, view{name: "enrol"})
			phone.Click("#enrol")
			phone.WaitText("SHA256:")
			a.check(phone, "page", mobileOrigin, view{name: "enrolled"})
		})
	}
}

// An album checks the pages of one history, and collects their screenshots.
type album struct {
	t       *testing.T
	history string
	sheets  map[string][]string // the screenshot files for each contact sheet, by the sheet's name
}

func (a *album) visit(tab *browsertest.Tab, page, root string, views []view) {
	for _, v := range views {
		tab.Open(root + v.path)
		tab.Wait(`!document.querySelector("#waits")`)
		a.check(tab, page, root, v)
	}
}

// faults is a JavaScript expression that lists the layout, escaping and labelling problems of the current page.
const faults = `Object.entries({
	"it scrolls sideways": document.documentElement.scrollWidth > innerWidth,
	"people's text became markup": document.querySelector(".injected") || window.injected,
	"people's text steers the direction of writing": /[\u202a-\u202e\u2066-\u2069]/.test(document.title + document.body.innerText),
	"a badge has no words": [...document.querySelectorAll(".badge")].some(e => !/\w\w/.test(e.textContent)),
	"a time is not local": [...document.querySelectorAll("time")].some(e => e.textContent.endsWith("UTC")),
	"a field has no label": [...document.querySelectorAll("input:not([type=hidden]), select, textarea")]
		.some(e => !e.labels.length && !e.ariaLabel),
}).filter(([, found]) => found).map(([fault]) => fault)`

// check checks the current page at phone and desktop width, in light and dark mode. It also takes screenshots if the flag
// -pictures is set.
func (a *album) check(tab *browsertest.Tab, page, root string, v view) {
	for _, width := range []int{browsertest.Phone, browsertest.Desktop} {
		tab.Resize(width)
		for _, fault := range browsertest.Eval[[]string](tab, faults) {
			a.t.Errorf("%s %s at %d px: %s", page, v.name, width, fault)
		}
		for scheme, isDark := range map[string]bool{"light": false, "dark": true} {
			tab.Dark(isDark)
			a.draw(tab, fmt.Sprint(a.history, "-", scheme, "-", width), page+"-"+v.name)
			if isDark == (width == browsertest.Phone) { // each width and each scheme once
				a.checkAccessibility(tab, fmt.Sprintf("%s %s at %d px, %s", page, v.name, width, scheme))
			}
		}
	}
	if problem := browsertest.Eval[string](tab, `document.querySelector("#problem")?.innerText ?? ""`); (problem != "") != (v.name == notFound) {
		a.t.Errorf("%s %s shows the error %q", page, v.name, problem)
	}
	if a.history == "hostile" && v.hasUserText && !browsertest.Eval[bool](tab, `document.querySelector("main").innerText.includes("</textarea></title>")`) {
		a.t.Errorf("%s %s does not show the markup as text", page, v.name)
	}
	for _, problem := range tab.Problems() {
		if !strings.HasSuffix(problem, "no/such/page") {
			a.t.Errorf("%s %s: the console says %s", page, v.name, problem)
		}
	}
	for _, address := range tab.Fetched() {
		if !strings.HasPrefix(address, root) && !strings.HasPrefix(address, "data:image/svg") { // Chromium's own icon in a date field
			a.t.Errorf("%s %s fetched %s", page, v.name, address)
		}
	}
}

// checkAccessibility reports the page's accessibility violations. It opens every <details> element for the check.
func (a *album) checkAccessibility(tab *browsertest.Tab, where string) {
	browsertest.Eval[int](tab, `(window.folded = [...document.querySelectorAll("details:not([open])")]).map(e => e.open = true).length`)
	for _, violation := range tab.AccessibilityViolations() {
		a.t.Errorf("%s: accessibility violation: %s", where, violation)
	}
	browsertest.Eval[int](tab, `window.folded.map(e => e.open = false).length`)
}

func (a *album) draw(tab *browsertest.Tab, set, name string) {
	if *picturesDir != "" {
		file := filepath.Join(*picturesDir, set, name+".png")
		tab.Picture(file)
		a.sheets[set] = append(a.sheets[set], file)
	}
}

// drawSheets combines the tops of the screenshots into contact sheets, so that many pages can be reviewed at once.
func (a *album) drawSheets() {
	if len(a.sheets) == 0 {
		return
	}
	tab := browsertest.Start(a.t).Tab(a.t, 2000)
	for set, files := range a.sheets {
		columns := 3
		rows := 4
		if strings.HasSuffix(set, fmt.Sprint(browsertest.Phone)) {
			columns = 7
			rows = 2
		}
		for n, some := range slices.Collect(slices.Chunk(files, columns*rows)) {
			sheet := fmt.Sprintf(`<!doctype html><style>
				body {margin: 0; background: #777; color: #fff; font: 15px/22px sans-serif; display: grid; gap: 0 8px;
					grid: auto-flow %dpx / repeat(%d, 1fr)}
				div {overflow: hidden} img {display: block; max-width: 100%%}</style>`, 1600/rows, columns)
			for _, file := range some {
				sheet += fmt.Sprintf(`<div>%s<img src="%s"></div>`, filepath.Base(file), html.EscapeString(file))
			}
			source := filepath.Join(a.t.TempDir(), "sheet.html")
			must(a.t, os.WriteFile(source, []byte(sheet), 0o600))
			tab.Open("file://" + source)
			tab.Picture(filepath.Join(*picturesDir, fmt.Sprintf("sheet-%s-%d.png", set, n+1)))
		}
	}
}
