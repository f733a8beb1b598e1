//go:build browser

package browser

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/browser/browsertest"
)

// connectAndConfirmReports is like connect, but the host also signs a confirmation that it has sent all its reports so far.
func (d *deployment) connectAndConfirmReports(name statement.HostName) {
	host := d.hosts[name]
	tally, err := hoststate.ReportCount{At: d.now(), Last: host.reports}.Sign(host.signer)
	must(d.T, err)
	state := hoststate.State{Mode: statement.Enforcing, Version: "0.4.0", PolicyVersion: policy.Version, Tally: &tally}
	states := new(hoststate.Feed)
	states.Publish(state)
	stream, err := d.client(host.identity).WatchAsHost(d.T.Context(), nil, states)
	must(d.T, err)
	go func() {
		defer stream.Close()
		for err == nil {
			_, err = stream.Next()
			states.Publish(state)
		}
	}()
}

func TestAuditPagesShowWarningOnlyIfReportsMayBeLost(t *testing.T) {
	d := newDeployment(t, ordinaryPolicy)
	d.setClock(900)
	d.enrol("db1", "db")
	d.clock.Add(5)
	request := d.granted("erin", "db-admin", "CHG-893 add an index to invoices", "db1")
	for range 4 {
		d.clock.Add(7)
		d.work(request, "db1", restartPostgres)
	}
	d.startBroker()
	h := history{deployment: d, host: "db1", live: grantID(request)}
	h.record("CREATE INDEX\r\n")
	web := d.startWeb()
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.TimeZone("Asia/Tokyo")
	pages := map[string]string{"list": "record?since=2020-12-30", "role": "record?role=db-admin",
		"grant": "record-grant?id=" + string(h.live), "recordings": "recordings?id=" + string(h.live),
		"playback": fmt.Sprintf("recordings?id=%s&recording=%s", h.live, h.recording), "search": "search?search=index&complete"}
	check := func(stage, class, words string) {
		for name, path := range pages {
			tab.Open(web.address + path)
			const notice = `document.querySelector("#log-verdict, #verdict")`
			gotClass := browsertest.Eval[string](tab, notice+".className.trim()")
			if text := browsertest.Eval[string](tab, notice+".textContent"); gotClass != class || !strings.Contains(text, words) {
				t.Errorf("%s, %s: %s: %s", stage, name, gotClass, text)
			}
			if *picturesDir == "" {
				continue
			}
			for _, width := range []int{browsertest.Phone, browsertest.Desktop} {
				tab.Resize(width)
				tab.Picture(filepath.Join(*picturesDir, fmt.Sprintf("audit-%s-%s-%d.png", stage, name, width)))
			}
		}
	}
	check("silent", "notice warn", "incomplete")

	d.connectAndConfirmReports("db1")
	web.await("the tally", func() bool {
		views, err := d.client(nil).HostStates(t.Context(), "")
		return err == nil && len(views) == 1 && views[0].State.Tally != nil
	})
	check("open", "notice", "verified")

	tab.Open(web.address + pages["grant"])
	times := browsertest.Eval[[]string](tab, `[...document.querySelectorAll("#events td:first-child time")].map(e => e.textContent)`)
	if len(times) < 6 || len(slices.Compact(slices.Clone(times))) != len(times) {
		t.Errorf("the timeline has the times %q", times)
	}
	if title := browsertest.Eval[string](tab, `document.querySelector("h1").textContent`); title != "erin was granted db-admin on db1" {
		t.Errorf("the heading is %q", title)
	}
	tab.Open(web.address + pages["list"])
	for _, words := range []string{"1 grant is still open", "2020-12-30 00:00 UTC to now", "Dec 30, 2020, 9:00:00"} {
		if !strings.Contains(tab.Text(), words) {
			t.Errorf("the list lacks %q", words)
		}
	}

	d.hosts["db1"].reports += statement.UnknownReports
	d.ready("db1")
	check("gap", "notice warn", "an unknown number of its reports")
}

func TestALongAuditLogIsNotVerifiedAgainForEachPage(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, addEmergency)
	d.enrol("db1", "db")
	d.setClock(600)
	d.work(d.request("erin", "emergency", "the first outage", "db1"), "db1", slices.Repeat([]string{restartPostgres}, 5000)...)
	d.startBroker()
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	address := d.startWeb().address
	const isFresh = `!!document.querySelector("#log-verdict") && !document.querySelector("#as-of")`

	tab.Open(address + "record")
	tab.Wait(isFresh)
	d.request("alice", "emergency", "the second outage", "db1")

	tab.Open(address + "record")
	tab.WaitText("This list and its verdict are from")
	tab.Click("#as-of a")
	tab.WaitText("the second outage")
	tab.Wait(isFresh)

	tab.Open(address + "record?person=alice")
	tab.Wait(isFresh)
}
