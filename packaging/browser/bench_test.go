//go:build browser

package browser

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"pim-ssh/packaging/browser/browsertest"
)

// BenchmarkPages opens the lists of a deployment with 1 000 waiting requests, and 100 grants on each day of a month.
// "first" is the first time after the program's start. The floor is a page with one word.
func BenchmarkPages(b *testing.B) {
	h := crowdedHistory(b, size{waiting: 1000, past: 3000, hosts: 101})
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "<!doctype html><p>floor")
	}))
	defer plain.Close()
	tab := browsertest.Start(b).Tab(b, browsertest.Desktop)
	measure := func(name string, tab *browsertest.Tab, url, row string) {
		b.Run(name, func(b *testing.B) {
			floor := onScreenMS(tab, plain.URL)
			b.ReportMetric(onScreenMS(tab, url), "screen-ms")
			b.ReportMetric(floor, "floor-ms")
			if !browsertest.Eval[bool](tab, `document.querySelectorAll("`+row+`").length >= 50`) {
				b.Fatalf("no list:\n%.2000s", tab.Text())
			}
			tab.Open("about:blank")
		})
	}
	for range 5 {
		web := h.startWeb()
		for _, again := range []string{"first", "again"} {
			measure("inbox-"+again, tab, web.address+"inbox", "tbody tr")
			measure("month-"+again, tab, web.address+"record", "tbody tr")
		}
		web.kill()
	}
	phone := h.startPage()
	signIn(phone)
	for range 5 {
		measure("phone-inbox", phone, pageOrigin, ".rows li")
	}
}

// onScreenMS is the time, by the browser's clock, from asking for a page until the frame after it has loaded.
func onScreenMS(tab *browsertest.Tab, url string) float64 {
	tab.Open(url)
	return browsertest.Eval[float64](tab, `new Promise(done => requestAnimationFrame(() => setTimeout(() => done(performance.now()))))`)
}
