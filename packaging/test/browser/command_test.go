//go:build browser

package browser

import (
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/browser/browsertest"
)

func TestApprovalPagesNeverTruncateRequestedCommand(t *testing.T) {
	t.Parallel()
	const end = `; echo '<b>a\.b</b>' 2027-01-02T03:04:05Z (unverified) && rm -r /tmp/x /`
	long := strings.Repeat("journalctl -u shop --since -1h | grep -v 'GET  /health' | tail -50; ", 10) + "uptime"
	long += strings.Repeat(" ", statement.MaxCommandText-len(long)-len(end)) + end

	h := ordinaryHistory(t)
	h.report("web1", statement.Report{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: "0.8.0"})
	ask := func(text, input string) string {
		return string(requestID(h.requestWith("erin", statement.Request{Role: "root", Hosts: []statement.HostName{"web1"}, Duration: 600,
			Reason: "INC-42: the shop is slow", Command: statement.Command{Account: "root", Text: text, Input: input}})))
	}
	const lastLine = `rm -r '<b>' /a\.b`
	input := "# " + strings.Repeat("a long comment, größer ", 12) + "\n" + strings.Repeat("\tserver_name  shop.example.com; \n", 470)
	input += strings.Repeat("#", statement.MaxCommandInput-len(input)-len(lastLine)-1) + "\n" + lastLine
	id := ask(long, input)
	ask(`grep  'a\.b' log`, "")

	web := h.startWeb()
	desktop := browsertest.Start(t).Tab(t, 1200)
	phone := h.startMobileServer()
	logIn(phone)
	for _, view := range []struct {
		name           string
		tab            *browsertest.Tab
		inbox, request string
	}{
		{"web", desktop, web.address + "inbox", web.address + "request?id=" + id},
		{"phone", phone, mobileOrigin + "/", mobileOrigin + "/r/" + id},
	} {
		tab := view.tab
		picture := func(page string) {
			if *picturesDir != "" {
				tab.Picture(filepath.Join(*picturesDir, "command", view.name+"-"+page+".png"))
			}
		}

		tab.Open(view.inbox)
		tab.WaitText("The command has 1000 characters")
		picture("inbox")
		if text := tab.Text(); !strings.Contains(text, `grep  'a\.b' log`) || strings.Contains(text, "journalctl -u shop") {
			t.Errorf("the inbox of the %s must show all of a command or nothing:\n%s", view.name, text)
		}

		tab.Open(view.request)
		tab.WaitText("one command as root")
		picture("request")
		if shown := browsertest.Eval[string](tab, `document.querySelector("#command").innerText`); shown != long {
			t.Errorf("the %s shows %q", view.name, shown)
		}
		lines := browsertest.Eval[[]string](tab, `[...document.querySelectorAll("#input li")].map(line => line.innerText)`)
		if shown := strings.NewReplacer("⇥   ", "\t", "␣", " ").Replace(strings.Join(lines, "\n")); shown != input {
			t.Errorf("the %s shows the input %q", view.name, shown)
		}
		if text := tab.Text(); !strings.Contains(text, "high risk") || strings.Contains(text, "full root") {
			t.Errorf("the %s shows the wrong access or risk:\n%s", view.name, text)
		}
		for flaw, check := range map[string]string{
			"is cut off":                   `command.scrollWidth > command.clientWidth || command.scrollHeight > command.clientHeight`,
			"scrolls the page sideways":    `document.documentElement.scrollWidth > innerWidth`,
			"is below the reason":          `command.getBoundingClientRect().bottom > document.querySelector("#why").getBoundingClientRect().top`,
			"has Approve floating over it": `getComputedStyle(document.querySelector(".decision")).position == "fixed"`,
		} {
			if browsertest.Eval[bool](tab, `[...document.querySelectorAll("#command, #input ol")].some(command => `+check+`)`) {
				t.Errorf("on the %s, the command or its input %s", view.name, flaw)
			}
		}
	}
}
