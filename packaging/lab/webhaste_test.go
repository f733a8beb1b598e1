//go:build lab && slow && browser

package lab

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/browser/browsertest"
	"pim-ssh/packaging/test/wait"
)

// submitTwice sends a form twice, as a double click does on a slow link, and then waits for the terminal's question.
func (w *webUser) submitTwice(t *testing.T, tab *browsertest.Tab, button string) {
	t.Helper()
	awaitElement(tab, button)
	browsertest.Eval[bool](tab, fmt.Sprintf(`(b => (b.click(), setTimeout(() => b.click(), 1), window.isOld = true))(document.querySelector(%q))`, button))
	tab.Wait("!window.isOld")
	wait.Within(t, "a question about "+button, timeout, func() bool { return strings.Count(w.Output(), "[y/N]") > w.answered })
}

// confirm answers the terminal's question, and checks that it was the only one.
func (w *webUser) confirm(t *testing.T, tab *browsertest.Tab) {
	t.Helper()
	w.answered++
	w.Type(t, "y")
	awaitElement(tab, "#done, #summary")
	if asked := strings.Count(w.Output(), "[y/N]"); asked != w.answered || strings.Contains(tab.Text(), "Nothing was sent") {
		t.Errorf("after %d questions and %d answers, the page says:\n%s", asked, w.answered, tab.Text())
	}
}

// brokenWords is JavaScript that lists the short words in a table that are split over two lines.
const brokenWords = `[...document.querySelectorAll("#grants tbody *")].flatMap(e => [...e.childNodes]).filter(n => n.nodeType == 3).flatMap(
	n => [...n.data.matchAll(/\b[a-z]{3,10}\b/gi)].filter(m => {
		const word = new Range(); word.setStart(n, m.index); word.setEnd(n, m.index + m[0].length);
		return word.getClientRects().length > 1;
	}).map(m => m[0])).join(" ")`

func TestWebUIWorksWithASlowBrokerDoubleClicksAndNarrowWindows(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	denied := s.ask(t, "erin", "db-admin@db1", "10m")
	s.pim(t, "bob", "deny", denied, "--why", "no ticket", "--yes").Want(t, 0)
	id := s.ask(t, "alice", "root@db1,web1", "1h")
	s.Exec(t, "b1", "systemd-run", "sh", "-c",
		"for n in $(seq 900); do pkill -STOP -x pim-brokerd; sleep 0.4; pkill -CONT -x pim-brokerd; sleep 0.2; done").Want(t, 0)
	browse := func(t *testing.T, user string, args ...string) (*webUser, *browsertest.Tab) {
		w, tab := s.browse(t, user, args...)
		tab.Resize(browsertest.Phone)
		return w, tab
	}

	runStep(t, "two approvers at once", func(t *testing.T) {
		bob, his := browse(t, "bob", id)
		carol, hers := browse(t, "carol", id)
		his.Click("#decide summary")
		his.Type("#decide [name=hosts]", "db1")
		bob.submitTwice(t, his, "[value=approve]")
		bob.confirm(t, his)
		carol.submitTwice(t, hers, "[value=approve]")
		wantWords(t, carol.Output(), "approve root on db1 for 1h to alice?")
		carol.confirm(t, hers)
		s.pim(t, "alice", "access", "cert", grantOf(id)).Want(t, 0)
		wait.Within(t, "alice's login", timeout, func() bool { return s.ssh(t, "alice", "root@db1", "true").Code == 0 })
	})

	runStep(t, "an operator revokes", func(t *testing.T) {
		dave, tab := browse(t, "dave", id)
		dave.submitTwice(t, tab, "#revoke")
		dave.confirm(t, tab)
		s.wantNoAccess(t, "alice", "db1", "root")
	})

	runStep(t, "an auditor finds the denial", func(t *testing.T) {
		frank, tab := browse(t, "frank")
		tab.Open(frank.address + "record?since=1h&until=2h")
		tab.WaitText("“Before” must be later than “Since”")
		if text := tab.Text(); strings.Contains(text, "--") {
			t.Errorf("the page names a flag:\n%s", text)
		}

		tab.Open(frank.address + "record?since=1h&all=on")
		tab.WaitText("pim-ssh audit report --since ")
		for _, width := range []int{browsertest.Phone, 850, 1024, browsertest.Desktop} {
			tab.Resize(width)
			if broken := browsertest.Eval[string](tab, brokenWords); broken != "" {
				t.Errorf("at %d pixels, these words are split: %s", width, broken)
			}
		}
		press(tab, fmt.Sprintf("#grants [href='request?id=%s']", denied))
		tab.WaitText("no ticket")
	})
}
