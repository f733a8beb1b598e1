//go:build browser

package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/browser/browsertest"
)

// recordSteps stores a recording of outputs that are ten seconds apart.
func (h *history) recordSteps(outputs ...string) {
	header := h.Header(h.host, h.live)
	header.Number, header.Last, header.Account, h.recording = 1, true, "postgres", header.Recording
	events := recording.NewEvent(0, recording.Begin{Columns: 80, Rows: 24}).Append(nil)
	for i, output := range outputs {
		events = recording.Event{Kind: recording.KindOutput, At: time.Duration(i) * 10 * time.Second, Data: []byte(output)}.Append(events)
	}
	piece, err := recording.Seal(header, events, h.Chain.Current().Recordings.Recipients, h.hosts[h.host].signer)
	must(h.T, err)
	must(h.T, h.client(h.hosts[h.host].identity).PutPiece(h.T.Context(), piece))
	h.report(h.host, statement.Report{What: statement.SessionRecorded, Grant: string(h.live), Session: header.Session,
		Service: header.Service, Account: header.Account,
		Anchor: &statement.Anchor{ID: header.Recording, Pieces: 1, Newest: piece.Proof.Hash(), Last: true}})
}

func TestARecordingIsPlayedByKeyboard(t *testing.T) {
	h := ordinaryHistory(t)
	h.recordSteps("one\r\n", "\x1b[31mtwo\x1b[m "+markup+"\r\n", "three\r\n", "\x1b[2Jfour")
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
