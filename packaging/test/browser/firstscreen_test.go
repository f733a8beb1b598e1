//go:build browser

package browser

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/packaging/test/browser/browsertest"
)

// wantOnFirstScreen checks that each text is visible without scrolling, and is not covered by another element.
func wantOnFirstScreen(t *testing.T, tab *browsertest.Tab, page string, texts ...string) {
	t.Helper()
	tab.Wait(`!document.querySelector("#waits")`)
	if *picturesDir != "" {
		tab.FirstScreen(filepath.Join(*picturesDir, "first-screen", page+".png"))
	}
	for _, text := range texts {
		isVisible := browsertest.Eval[bool](tab, fmt.Sprintf(`[...document.querySelectorAll("main *")].some(e => {
			const box = [...e.getClientRects()].pop()
			return box && [...e.childNodes].some(node => node.nodeValue?.includes(%q)) &&
				e.contains(document.elementFromPoint(box.left + box.width / 2, box.bottom - 2)) })`, text))
		if !isVisible {
			t.Errorf("the first screen of %s lacks %q", page, text)
		}
	}
}

func TestWebUIShowsKeyInformationWithoutScrollingOnPhone(t *testing.T) {
	t.Parallel()
	h := ordinaryHistory(t)
	web := h.startWeb()
	tab := browsertest.Start(t).Tab(t, browsertest.Phone)
	tab.Open(web.address + "review?id=" + string(h.unreviewed))
	wantOnFirstScreen(t, tab, "review", "toor: account, uid 0")
	for _, page := range []string{"overview", "alerts"} {
		tab.Open(web.address + page)
		wantOnFirstScreen(t, tab, page, "Emergency access", "pim-ssh audit show")
	}
	tab.Open(web.address + "hosts")
	wantOnFirstScreen(t, tab, "hosts", "not responding", "pim-hostd")
	tab.WaitText("How to fix it")
	tab.Open(web.address + "host?name=web1")
	wantOnFirstScreen(t, tab, "host", "authorized_keys")

	phone := h.startMobileServer()
	logIn(phone)
	long := requestID(h.request("erin", "root", strings.Repeat("It is routine. ", 60)+"Really.", "web1"))
	for name, id := range map[string]string{"request": string(h.waiting), "long-reason": string(long)} {
		tab.Open(web.address + "request?id=" + id)
		wantOnFirstScreen(t, tab, "web-"+name, "full root", "high risk", "Approve", "Deny")
		phone.Open(mobileOrigin + "/r/" + id)
		wantOnFirstScreen(t, phone, "page-"+name, "full root", "high risk", "Approve", "Deny")
	}
}

func TestReviewPageShowsWhatWasDoneEvenAfterBrokersForgetTheRequest(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, addEmergency)
	d.enrol("db1", "db")
	d.setClock(9 * 3600)
	emergency := d.request("erin", "emergency", "the site is down", "db1")
	d.work(emergency, "db1", restartPostgres)
	d.setClock(7 * 3600)
	d.leaveAccountBehind(emergency, "db1")
	d.setClock(60)
	d.request("alice", "db-admin", "brokers drop old requests when something happens", "db1")
	d.startBroker()
	tab := browsertest.Start(t).Tab(t, browsertest.Phone)
	tab.Open(d.startWeb().address + "review?id=" + string(grantID(emergency)))
	tab.WaitText("only in the audit log")
	wantOnFirstScreen(t, tab, "old-review", "toor: account, uid 0")
	tab.WaitText(restartPostgres)
}

func TestSetupTipsFitOneLineOnNewDeploymentsOverviewPage(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t).Tab(t, browsertest.Phone)
	tab.Open(emptyHistory(t).startWeb().address)
	tab.Wait(`!document.querySelector("#waits")`)
	if height := browsertest.Eval[int](tab, `document.querySelector("#doctor").offsetHeight`); height > 30 {
		t.Errorf("the set-up tips take %d px", height)
	}
}

// The server is in UTC.
func TestScheduledStartInRequestFormUsesBrowserTimeZone(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.Eligible = []policy.Name{"bob"}
		doc.Roles["root"] = root
	})
	d.enrol("db1", "db")
	d.startBroker()
	web := d.startWeb()
	tab := browsertest.Start(t).Tab(t, browsertest.Phone)
	tab.TimeZone("Asia/Tokyo")
	tab.Open(web.address + "ask?role=root")
	tab.Type("[name=why]", "planned maintenance")
	tab.Click("#ask summary")
	if !strings.Contains(tab.Text(), "Asia/Tokyo") {
		t.Fatal("the form does not show the time zone")
	}
	start := time.Now().UTC().Add(2 * time.Hour).Truncate(time.Minute)
	inTokyo := start.Add(9 * time.Hour).Format("2006-01-02T15:04")
	browsertest.Eval[string](tab, fmt.Sprintf(`document.querySelector("[name=at]").value = %q`, inTokyo))
	pictures := &album{t: t, history: "later", sheets: map[string][]string{}}
	pictures.check(tab, "web", web.address, view{name: "form"})
	tab.Click("#submit")
	web.confirm()
	tab.Wait(`document.querySelector("#done")`)
	pictures.check(tab, "web", web.address, view{name: "submitted"})
	tab.Click("#next a")
	tab.Wait(fmt.Sprintf(`document.querySelector('#card time[datetime=%q]')`, start.Format(time.RFC3339)))
}
