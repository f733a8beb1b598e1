package notify

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestSIEMExportResumesInMiddleOfReportBatch(t *testing.T) {
	eachReceiver(t, func(t *testing.T, f SIEMExport) {
		q := newTestExport(t, f, 0)
		g := q.log.AddRequest("alice", "root", "db1", "", "work")
		q.log.Open(g) // raises an alert just before the batches
		var runs []statement.Report
		for i := range 20 {
			runs = append(runs, statement.Report{What: statement.CommandRan, Grant: string(g.ID), Account: "root",
				Command: fmt.Sprint("/bin/task ", i), At: q.log.Now})
		}
		q.log.Report("db1", brokertest.Batch(runs...))
		q.log.Report("db1", brokertest.Batch(runs...))
		q.leaves.Follow(q.log)
		if err := q.History.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		q.batch = 7
		within := 0
		for q.fill(); q.sendIfDue(t.Context()); q.fill() {
			within += min(1, q.Deliveries()["a"].Reports)
			q.queue = queue{Notifier: q.Notifier, route: q.route, name: "a", retries: map[recipient]retry{}} // a new leader
			q.resume()
		}
		q.wantAll()
		if within < 4 || q.find(fmt.Sprint(len(q.log.Events)-1, ".20")).Person != "alice" {
			t.Errorf("the feed stopped %d times within a batch, or its last row names nobody", within)
		}
	})
}

func TestBatchedReportsGoOnlyToDestinationsSubscribedToAllEvents(t *testing.T) {
	for topic, want := range map[string]int{everything: 3, requests: 0} {
		q := newTestExport(t, SIEMExport{}, 0)
		q.topics = []string{topic}
		q.giveUp = time.Hour
		g := q.log.AddRequest("alice", "root", "db1", "", "work")
		q.log.Open(g, "bob")
		ran := statement.Report{What: statement.CommandRan, Grant: string(g.ID), Account: "root", Command: "id", At: q.log.Now}
		q.log.Report("db1", brokertest.Batch(ran, ran, ran))
		end := q.drain()
		got := slices.DeleteFunc(q.mock.rows, func(row stored) bool { return row.Kind != "HostReported" })
		if len(got) != want || end.Events != uint64(len(q.log.Events)) {
			t.Errorf("%s: %d reports, want %d; %+v", topic, len(got), want, end)
		}
	}
}
