//go:build browser

package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/browser/browsertest"
)

func (d *deployment) decisionsOn(id broker.RequestID) int {
	d.T.Helper()
	view, err := d.client(nil).Request(d.T.Context(), string(id))
	must(d.T, err)
	return len(view.Dossier.Decisions)
}

// smallDeployment returns a deployment with one host, and its running broker.
func smallDeployment(t *testing.T) (*deployment, *program) {
	d := newDeployment(t, nil)
	d.enrol("db1", "db")
	return d, d.startBroker()
}

// tabTo presses Tab until the element that matches the selector has the focus, and checks that it has a focus outline.
func tabTo(t *testing.T, tab *browsertest.Tab, selector string) {
	t.Helper()
	tab.Wait(fmt.Sprintf("document.querySelector(%q)", selector))
	for range 40 {
		tab.Press("\t")
		if browsertest.Eval[bool](tab, fmt.Sprintf("document.activeElement.matches(%q)", selector)) {
			if browsertest.Eval[string](tab, "getComputedStyle(document.activeElement).outlineStyle") == "none" {
				t.Errorf("%s does not show that it has the focus", selector)
			}
			return
		}
	}
	t.Fatalf("Tab does not reach %s", selector)
}

func TestTheInboxUpdatesByItselfAndApprovesByKeyboard(t *testing.T) {
	d, brokerd := smallDeployment(t)
	web := d.startWeb()
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.Open(web.address + "inbox")
	browsertest.Eval[bool](tab, "window.notReloaded = true")
	id := requestID(d.request("alice", "db-admin", "the replica is behind", "db1"))
	tab.Wait(`window.notReloaded && document.body.innerText.includes("the replica is behind")`)

	tabTo(t, tab, "li#"+string(id)+" a")
	tab.Press("\r")
	tabTo(t, tab, "#decide [name=why]")
	tab.Press("go ahead")
	tabTo(t, tab, "#decide [value=approve]")
	tab.Press("\r")
	web.find("go ahead")
	if d.decisionsOn(id) != 0 {
		t.Error("the page signed before the terminal said yes")
	}
	web.confirm()
	tab.Wait(`document.querySelector("#done")`)
	if d.decisionsOn(id) != 1 {
		t.Error("the broker has no approval")
	}

	tab.Open(web.address + "access")
	tab.WaitText("alice")
	brokerd.kill()
	tab.WaitText("Out of date")
	d.startBroker()
	tab.Wait(`!document.body.innerText.includes("Out of date")`)
}

func TestMobileApprovalPageCanApproveByKeyboard(t *testing.T) {
	d, _ := smallDeployment(t)
	id := requestID(d.request("alice", "db-admin", "the replica is behind", "db1"))
	phone := d.startMobileServer()
	logIn(phone)
	tabTo(t, phone, `a[href$="`+string(id)+`"]`)
	phone.Press("\r")
	tabTo(t, phone, "[value=approve]")
	phone.Press("\r")
	phone.WaitText("alice has access until")
}

// The foreign sites know the secret address, so that each guard is tested without the help of that one.
func TestThreat_OtherSiteCannotReadWebUIOrMakeItSign(t *testing.T) {
	d, _ := smallDeployment(t)
	const secretReason = "the attacker's choice"
	id := requestID(d.request("alice", "db-admin", secretReason, "db1"))
	honest := requestID(d.request("erin", "db-admin", "what bob wants", "db1"))
	web := d.startWeb()
	browser := browsertest.Start(t)
	own := browser.Tab(t, browsertest.Desktop)
	// From here on the terminal no longer stands between a page and a denial or a cancellation.
	own.Open(web.address + "request?id=" + string(requestID(d.request("alice", "root", "no reason", "db1"))))
	own.Click("#decide [value=deny]")
	web.confirm()
	own.Wait(`document.querySelector("#done")`)
	bobs := d.request("bob", "root", secretReason, "db1")
	d.decide("carol", statement.Approve, bobs, "")
	d.decide("gwen", statement.Approve, bobs, "")

	card := web.address + "request?id=" + string(id)
	var form string
	for _, page := range []string{card, web.address + "request?id=" + string(grantID(bobs))} {
		own.Open(page)
		form += browsertest.Eval[string](own, `[...document.forms].map(form => {
			form.setAttribute("action", new URL(form.getAttribute("action"), location.href))
			return form.outerHTML }).join("")`)
	}

	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") != "" || strings.Contains(r.Referer(), web.address) {
			t.Errorf("another site is told %v", r.Header)
		}
		io.WriteString(w, "<!doctype html><title>Foreign</title>"+form)
	}))
	defer site.Close()
	for _, host := range []string{"evil.test", "localhost", "127.0.0.1"} {
		t.Run("on "+host, func(t *testing.T) {
			tab := browser.Tab(t, browsertest.Desktop)
			foreign := strings.Replace(site.URL, "127.0.0.1", host, 1)
			tab.Open(card)
			browsertest.Eval[string](tab, fmt.Sprintf("location.href = %q", foreign))
			tab.Wait(`document.title == "Foreign"`)

			if got := browsertest.Eval[string](tab, fmt.Sprintf(`fetch(%q).then(r => r.text(), e => e.name)`, card)); got != "TypeError" {
				t.Errorf("fetch read %s", got)
			}
			pressed := browsertest.Eval[string](tab, `Promise.all([...document.querySelectorAll("button:enabled")].map(button => {
				const body = new URLSearchParams(new FormData(button.form, button)), name = () => button.textContent
				return fetch(button.form.getAttribute("action"), {method: "POST", mode: "no-cors", body}).then(name, name) })).then(String)`)
			if pressed != "Approve,Deny,Extend,Cancel my access" {
				t.Errorf("the site tried only %s", pressed)
			}

			tab.Problems()
			browsertest.Eval[bool](tab, fmt.Sprintf(`new Promise(done => document.body.append(
				Object.assign(document.createElement("iframe"), {src: %q, onload: () => done(true)})))`, card))
			var problems string
			web.await("the frame to be refused", func() bool {
				problems += strings.Join(tab.Problems(), "\n")
				return strings.Contains(problems, "frame-ancestors")
			})

			tab.Click("[value=deny]")
			tab.WaitText("cross-origin request")
		})
	}
	t.Run("whose name now resolves to 127.0.0.1", func(t *testing.T) {
		rebound, err := url.Parse(card)
		must(t, err)
		rebound.Host = "evil.test:" + rebound.Port()
		tab := browser.Tab(t, browsertest.Desktop)
		tab.Open(rebound.String())
		got := browsertest.Eval[string](tab, `Promise.all(["GET", "POST"].map(method =>
			fetch("", {method}).then(async r => r.status + await r.text()))).then(String)`)
		if strings.Count(got, "421") != 2 || strings.Contains(got, secretReason) {
			t.Errorf("its own origin answers %s", got)
		}
	})

	own.Open(web.address + "request?id=" + string(honest))
	own.Click("#decide [value=approve]")
	web.confirm()
	own.Wait(`document.querySelector("#done")`)
	if d.decisionsOn(honest) != 1 || d.decisionsOn(id) != 0 || strings.Contains(web.output(), secretReason) {
		t.Errorf("want only bob's own approval; his terminal:\n%s", web.output())
	}
}

func TestARefreshKeepsAFormAndWhatWasTypedIntoIt(t *testing.T) {
	d, _ := smallDeployment(t)
	request := d.request("alice", "root", "kernel update", "db1")
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.Open(d.startWeb().address + "request?id=" + string(requestID(request)))
	tab.Type("#decide [name=why]", "go ahead")
	d.decide("carol", statement.Approve, request, "")
	tab.Wait(`document.querySelector(".held") || document.body.innerText.includes("1 of 2 approvals")`)
	if got := browsertest.Eval[string](tab, `document.querySelector("#decide:not(.gone) [name=why]")?.value ?? "struck through"`); got != "go ahead" {
		t.Errorf("after a refresh the reason is %q", got)
	}
}
