package notify

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// restart restarts the broker a minute later with this value of the start setting. The broker merges the other brokers'
// cursors and then becomes leader. It has no cursor of its own unless the test has saved one.
func (q *testExport) restart(start string, others ...api.Deliveries) {
	q.log.Now += 60
	q.leaves.Follow(q.log)
	if err := q.History.CatchUp(q.t.Context()); err != nil {
		q.t.Fatal(err)
	}
	if q.File == "" {
		q.File = filepath.Join(q.t.TempDir(), "deliveries.json")
	}
	q.SIEMExports[0].Start = start
	n := New(q.Config)
	for _, theirs := range others {
		n.cursors.merge(theirs, n.History.End())
	}
	q.queue = queue{Notifier: n, route: n.routes["a"], name: "a", retries: map[recipient]retry{}}
	q.resume()
}

func TestSIEMExportFromBeginningSendsEachEventOnce(t *testing.T) {
	eachReceiver(t, func(t *testing.T, f SIEMExport) {
		q := newTestExport(t, f, 90*24*time.Hour)
		q.ran(0) // also raises an alert
		q.request("one", "two")
		sendOne := func() {
			q.batch = 1
			q.fill()
			q.sendIfDue(t.Context())
		}
		q.restart("beginning")
		if q.Needs(1) == nil {
			t.Error("the events could be archived before they are sent")
		}
		q.restart("", q.Deliveries()) // a leader that lacks the setting
		sendOne()
		q.restart("beginning", q.Deliveries()) // a new broker
		sendOne()
		q.save()
		q.restart("beginning")
		q.drain()
		q.wantAll()
	})
}

func TestExistingSIEMExportKeepsItsPositionIfStartSettingChanges(t *testing.T) {
	q := newTestExport(t, SIEMExport{}, time.Hour)
	q.request("before the export")
	q.restart("now")
	q.request("sent")
	q.drain()
	q.restart("beginning", q.Deliveries())
	q.drain()
	q.save()
	q.request("not sent yet")
	q.restart("beginning")
	q.drain()
	if got := q.eventIDs(); !slices.Equal(got, []string{"2", "3"}) {
		t.Errorf("got %v", got)
	}
}

func TestSIEMExportSendsAllEventsOnceTypoInItsStartSettingIsFixed(t *testing.T) {
	q := newTestExport(t, SIEMExport{}, time.Hour)
	q.restart("begin")
	q.save()
	q.restart("beginning")
	q.drain()
	q.wantAll()
}

func TestSIEMExportFromBeginningListsArchivedEventsAsLost(t *testing.T) {
	q := newArchivableExport(t)
	q.archive()
	q.request("after the drop")
	for range 2 {
		q.restart("beginning")
		d := q.drain()
		if d.Lost != statement.ArchiveStep || len(d.GivenUp) != 1 || d.GivenUp[0].ID != "0-255" ||
			!strings.Contains(d.GivenUp[0].Error, "audit export") || !slices.Equal(q.eventIDs(), []string{"256"}) {
			t.Fatalf("got %v: %+v", q.eventIDs(), d)
		}
		q.save()
	}
}
