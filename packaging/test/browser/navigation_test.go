//go:build browser

package browser

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/browser/browsertest"
)

// TestWebUIHasNoBrokenLinks follows the links from the overview on, to several pages of each kind.
func TestWebUIHasNoBrokenLinks(t *testing.T) {
	t.Parallel()
	h := ordinaryHistory(t)
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.Open(h.startWeb().address)
	got := browsertest.Eval[map[string][]string](tab, `(async () => {
		const links = new Set(["overview"]), visits = {}, dead = []
		for (const link of links) {
			const kind = link.split("?")[0]
			if ((visits[kind] = (visits[kind] ?? 0) + 1) > (kind == "request" ? 20 : 5)) continue
			const answer = await fetch(link), page = new DOMParser().parseFromString(await answer.text(), "text/html")
			if (!answer.ok) dead.push(link + ": " + page.querySelector("#problem")?.textContent)
			for (const a of page.querySelectorAll("a[href]")) links.add(a.getAttribute("href").split("#")[0] || link)
		}
		return {dead, kinds: Object.keys(visits)} })()`)
	if len(got["dead"]) > 0 {
		t.Errorf("dead links: %q", got["dead"])
	}
	for _, kind := range []string{"user", "role", "host", "request", "review", "revision", "record-grant", "recordings"} {
		if !slices.Contains(got["kinds"], kind) {
			t.Errorf("no link leads to a %s", kind)
		}
	}
}

func TestWebHistoryIncludesPrunedRequestsAndUsesLocalTime(t *testing.T) {
	t.Parallel()
	h := ordinaryHistory(t)
	if _, err := h.client(nil).Request(t.Context(), string(h.denied)); broker.KindOf(err) != broker.Missing {
		t.Fatalf("the broker still holds the request: %v", err)
	}
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.TimeZone("Asia/Kolkata")
	tab.Open(h.startWeb().address + "history")
	looks := browsertest.Eval[[]string](tab, `[...document.querySelectorAll("[class*=status-]")].map(e =>
		getComputedStyle(e).getPropertyValue("--symbol") + e.textContent).sort()`)
	if want := []string{`"–"expired`, `"←"cancelled`, `"⊘"revoked`, `"●"active`, `"✕"denied`}; !slices.Equal(looks, want) {
		t.Errorf("bob's requests are %q, want %q", looks, want)
	}
	tab.Click("#" + string(h.denied) + " .lead")
	tab.Wait(`document.querySelector("#summary")?.innerText.includes("web-restart is enough for this")`)
	shown := browsertest.Eval[[]string](tab, `{ const e = document.querySelector("#summary time"); [e.dateTime, e.textContent, e.title] }`)
	at, err := time.Parse(time.RFC3339, shown[0])
	must(t, err)
	if local := at.Add(330 * time.Minute); !strings.Contains(shown[1], local.Format("Jan 2")) ||
		!strings.Contains(shown[1], local.Format("3:04")) || !strings.Contains(shown[2], local.Format("3:04:05")) {
		t.Errorf("a time in India: %q", shown)
	}
	tab.Click("#again a")
	tab.Wait(`document.querySelector("#tick-web1 :checked") && document.querySelector("[name=why]").value == "look around"`)
}

func TestRequestFormOffersOnlyEligibleHostsAndKeepsSelectionOnSearch(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.Eligible = nil
		root.Dated = []policy.Eligibility{{Who: "bob", Hosts: &policy.Selector{Labels: map[string]string{"tier": "db"}}}}
		doc.Roles["root"] = root
	})
	d.enrol("web99", "web")
	for n := range 100 {
		d.enrol(statement.HostName(fmt.Sprint("db", n)), "db")
	}
	d.startBroker()
	web := d.startWeb()
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.Open(web.address + "ask?role=root")
	tab.WaitText("2 approvals from carol, gwen")
	if got := browsertest.Eval[string](tab, `[...document.querySelector("[name=for]")].map(o => o.value).join()`); got != "5m,15m,30m,1h" {
		t.Errorf("a role for an hour offers %s", got)
	}
	tab.Click("#tick-db1")
	tab.Type("[name=why]", "compare two replicas")
	tab.Type("[name=q]", "99\r")
	tab.WaitText("1 of 100 match")
	tab.Click("#tick-db99")
	tab.Click("#submit")
	web.find(`(?s)compare two replicas.*request root on db1, db99 for 1h\?`)
}

func TestOverviewPageIsGreenOnlyWhileNothingIsPending(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, func(doc *policy.Document) {
		doc.Auditors = doc.Auditors[1:]
		doc.Operators = doc.Operators[1:]
		doc.Stewards.People = doc.Stewards.People[1:]
	})
	d.enrol("db1", "db")
	d.startBroker()
	tab := browsertest.Start(t).Tab(t, browsertest.Phone)
	tab.Open(d.startWeb().address)
	tab.Wait(`document.querySelector("#health.good")`)
	d.request("alice", "db-admin", "the replica is behind", "db1")
	tab.Wait(`document.querySelector("#health.warn") && document.querySelector("nav [href=inbox] .count")?.textContent == "1"`)
	tab.Click("#as-of .mark")
	tab.WaitText("Only the brokers report this")
}

func TestWebUIReloadsLargeHostListAfterPolicyChange(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, nil)
	for n := range 201 {
		d.enrol(statement.HostName(fmt.Sprint("db", n)), "db")
	}
	d.startBroker()
	web := d.startWeb()
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.Open(web.address + "hosts")
	tab.WaitText("1 to 50 of 201")
	d.enrol("web1", "web")
	_, err := d.client(nil).Submit(t.Context(), d.SignPolicy(d.NextPolicy(nil), "dave", "frank"))
	must(t, err)
	tab.Open(web.address + "hosts?role=web-deploy")
	if text := tab.Text(); !strings.Contains(text, "Hosts (202)") || !strings.Contains(text, "1 to 1 of 1") {
		t.Errorf("after a new revision:\n%s", text)
	}
}
