//go:build browser

package browser

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/packaging/test/browser/browsertest"
)

func TestARecordingIsPlayedByKeyboard(t *testing.T) {
	h := ordinaryHistory(t)
	h.record("one\r\n", "\x1b[31mtwo\x1b[m "+markup+"\r\n", "three\r\n", "\x1b[2Jfour")
	tab := browsertest.Start(t).Tab(t, browsertest.Phone)
	tab.Open(fmt.Sprintf("%srecordings?id=%s&recording=%s", h.startWeb().address, h.live, h.recording))
	shows := func(time, last string) {
		t.Helper()
		tab.Wait(fmt.Sprintf(`document.getElementById("time").textContent == %q &&
			document.getElementById("screen").textContent.endsWith(%q)`, time, last))
	}
	const left, right = "\u0302", "\u0303" // chromedp's names of the arrows
	shows("0:00:00", "one")
	tab.Press(right + right)
	shows("0:00:10", markup)
	tab.Press(left)
	shows("0:00:05", "one")
	tab.Press("..")
	shows("0:00:20", "three")
	tab.Press(",+++ ")
	shows("0:00:30", "four")
	tab.Press("/")
	tab.Wait(`document.activeElement.id == "search" && !document.activeElement.select()`)
	tab.Press("THREE\r")
	tab.WaitText("Lines 1 to 1 of 1")
	tab.Click("#lines a")
	shows("0:00:20", "three")
	if browsertest.Eval[bool](tab, `!!document.querySelector(".injected") || document.documentElement.scrollWidth > innerWidth`) {
		t.Error("a recording made an element, or widened the page")
	}
	if problems := tab.Problems(); len(problems) > 0 {
		t.Error(strings.Join(problems, "\n"))
	}
}
