package audit

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// playbookLog returns an audit log of recorded sudo runs, half of whose recordings have a gap. Their reports arrive on
// time, after lost reports, days late, from a host with a wrong clock, and from a host outside the grant.
func playbookLog(d *brokertest.Deployment) *brokertest.Log {
	log := d.NewLog(day(0))
	g := log.AddRequest("alice", "db-admin", "db1", "", "playbook")
	log.Open(g, "bob")
	runs := 0
	run := func(host statement.HostName, at, created statement.Time) {
		runs++
		anchor := &statement.Anchor{ID: statement.RecordingID(fmt.Sprint("r", runs)), Pieces: 1, Last: true}
		if runs%2 == 0 {
			anchor.Gaps = 1
		}
		for _, r := range []statement.Report{{What: statement.SessionOpened},
			{What: statement.CommandRan, Command: fmt.Sprint("/bin/task ", runs)},
			{What: statement.SessionRecorded, Anchor: anchor}, {What: statement.SessionClosed}} {
			r.Grant = string(g.ID)
			r.Session = fmt.Sprint("s-", runs)
			r.Service = "sudo"
			r.Account = "root"
			r.At = at
			r.Created = created
			log.Report(host, r)
		}
	}
	log.Now += 60
	run("db1", log.Now-2, 0)
	run("db1", log.Now-1, 0)
	log.Now++
	run("db1", log.Now, log.Now+3600)
	log.Events[len(log.Events)-4].(*event.HostReported).Missed = 2
	run("web1", log.Now, 0)
	run("web1", log.Now, 0)
	log.Now = day(5)
	run("db1", day(1)+5, 0)
	run("db1", day(3)+5, 0)
	log.Add(&event.GrantLapsed{Grant: g.ID})
	return log
}

// anyID matches the IDs and indexes that differ between batched and single reports.
var anyID = regexp.MustCompile(`(?m)^[\d.]+,|"(id|uid)":"[a\d.-]+"|"index":\d+`)

func TestAuditOutputIsTheSameForBatchedAndSingleHostReports(t *testing.T) {
	d := brokertest.New(t, nil)
	story := playbookLog(d)
	logs := []*brokertest.Log{story, story.InBatches()}
	if got, want := len(logs[1].Events), len(story.Events)-28+4; got != want {
		t.Fatalf("%d events with batches, want %d", got, want)
	}
	var told [2]strings.Builder
	for i, log := range logs {
		r := newLogCopy(t, d, log)
		for _, q := range []summary.Question{{}, {Person: "alice"}, {Since: day(1), Until: day(2)}, {Since: day(3), Until: day(4)}} {
			for _, format := range []string{"jsonl", "csv", "ocsf"} {
				if err := export(r.selection(q), format, &told[i]); err != nil {
					t.Fatal(err)
				}
			}
			rows := listed(t, r.selection(q))
			if q.Since != 0 && len(rows) != 4 {
				t.Errorf("%+v: %d rows, want the four late reports of that day", q, len(rows))
			}
			for _, row := range rows {
				fmt.Fprintln(&told[i], whatOf(&cli.Env{Term: term.New(io.Discard, io.Discard, term.Options{})}, row))
			}
			grants, err := r.selection(q).Grants()
			if err != nil || len(grants) != 1 || grants[0].SudoRuns+grants[0].Outside < 5 {
				t.Fatalf("%+v: %v, %v", q, grants, err)
			}
			fmt.Fprintln(&told[i], grants[0].CSV(), grants[0].Commands)
		}
		// The monthly report counts from these rows.
		if err := r.selection(summary.Question{}).Each(func(_ event.Event, row summary.Event) error {
			_, err := fmt.Fprintln(&told[i], row.Kind, row.Report().What, row.Report().Account, row.Report().Command)
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	single := strings.Split(anyID.ReplaceAllString(told[0].String(), ""), "\n")
	batched := strings.Split(anyID.ReplaceAllString(told[1].String(), ""), "\n")
	for i := range max(len(single), len(batched)) {
		if single[i] != batched[i] {
			t.Fatalf("line %d:\nalone    %s\nin batch %s", i, single[i], batched[i])
		}
	}
}

func TestBatchedReportsYieldSameSIEMEventsAndAlertsAsSingleOnes(t *testing.T) {
	d := brokertest.New(t, nil)
	story := playbookLog(d)
	var events, alerts [2][]string
	for i, log := range []*brokertest.Log{story, story.InBatches()} {
		h := newLogCopy(t, d, log).history
		all, err := h.Rows(history.Position{})
		if err != nil {
			t.Fatal(err)
		}
		var ids []string
		for n, row := range all {
			if row.Kind == summary.KindAlert {
				alerts[i] = append(alerts[i], fmt.Sprint(row.CSV()[1:]))
			} else {
				events[i] = append(events[i], fmt.Sprint(row.CSV()[1:]))
			}
			if rest, _ := h.Rows(row.End); slices.Contains(ids, row.ID) || !reflect.DeepEqual(append(all[:0:0], rest...), all[n+1:]) {
				t.Errorf("row %s has no id of its own, or the rows after its position %+v are not the rest", row.ID, row.End)
			}
			ids = append(ids, row.ID)
		}
	}
	if !slices.Equal(events[0], events[1]) || !slices.Equal(alerts[0], alerts[1]) {
		t.Errorf("alone %q %q\nin batches %q %q", events[0], alerts[0], events[1], alerts[1])
	}
	for _, rule := range []string{"recording_gap", "reports_missing", "clock_skew"} {
		if !strings.Contains(fmt.Sprint(alerts[1]), rule) {
			t.Errorf("no alert %s in %q", rule, alerts[1])
		}
	}
}

func TestAuditListPrintsSignedBatchOnlyOnce(t *testing.T) {
	d := brokertest.New(t, nil)
	var out bytes.Buffer
	env := &cli.Env{Term: term.New(&out, &out, term.Options{})}
	for _, e := range playbookLog(d).InBatches().Events[:6] {
		for row := range summary.Of(e).Each {
			if row.Place() == 0 {
				continue
			}
			if err := printJSON(env, e, row, row.Place() == 1); err != nil {
				t.Fatal(err)
			}
		}
	}
	for text, want := range map[string]int{"\n": 8, `"proof"`: 1, `"index":5,`: 8, `"host":"db1"`: 16, `"id":"5.8"`: 1, `"command":"/bin/task 2"`: 1} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q %d times, want %d, in\n%s", text, got, want, &out)
		}
	}
}
