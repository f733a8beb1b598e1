package brokertest

import (
	"fmt"
	"math/rand/v2"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Batch combines routine reports of one grant into a batch, which takes the first report's head and sequence number.
func Batch(reports ...statement.Report) statement.Report {
	first := reports[0]
	batch := statement.Report{Head: first.Head, Sequence: first.Sequence, What: statement.ReportsBatched, Grant: first.Grant,
		Service: "pim-hostd", At: reports[len(reports)-1].At}
	for _, r := range reports {
		batch.Batch = append(batch.Batch, statement.Routine{What: r.What, Session: r.Session, Service: r.Service,
			Account: r.Account, At: r.At, Why: r.Why, Command: r.Command, Anchor: r.Anchor})
	}
	return batch
}

// SudoRuns returns the reports of Ansible-like sudo commands, two per second, that end at until. Their sessions are
// numbered starting at session.
func SudoRuns(grant string, as statement.Account, session, runs int, until statement.Time) (reports []statement.Report) {
	modules := []string{"command", "stat", "copy", "file", "apt", "systemd", "lineinfile"}
	began := until - statement.Time(runs/2)
	for i := range runs {
		marker := make([]byte, 32)
		for j := range marker {
			marker[j] = 'a' + rand.N[byte](26)
		}

		r := statement.Report{Grant: grant, Session: fmt.Sprint("s-", session+i), Service: "sudo", Account: as,
			At: began + statement.Time(i/2)}
		opened := r
		ran := r
		closed := r
		opened.What = statement.SessionOpened
		ran.What = statement.CommandRan
		closed.What = statement.SessionClosed
		ran.Command = fmt.Sprintf("/bin/sh -c 'echo BECOME-SUCCESS-%s ; /usr/bin/python3 "+
			"/home/alice/.ansible/tmp/ansible-tmp-%d.%07d-%d-%d/AnsiballZ_%s.py'",
			marker, int64(r.At), rand.N(10_000_000), 10_000+rand.N(90_000), rand.N(1<<48), modules[i%len(modules)])
		reports = append(reports, opened, ran, closed)
	}
	return reports
}

// InBatches returns a copy of the log in which consecutive routine reports for the same host, grant and second are
// merged into one batch.
func (l *Log) InBatches() *Log {
	batched := &Log{Policy: l.Policy}
	for rest := l.Events; len(rest) > 0; {
		leaf, err := event.Encode(rest[0])
		if err != nil {
			panic(err)
		}
		e, err := event.DecodeUnchecked(leaf)
		if err != nil {
			panic(err)
		}

		reports := leadingRoutine(rest)
		if len(reports) > 1 {
			e.(*event.HostReported).Proof = Unsigned(Batch(reports...))
		}
		batched.Now = e.Head().At
		rest = rest[max(1, len(reports)):]
		batched.Add(e)
	}

	batched.Now = l.Now
	return batched
}

// leadingRoutine returns the host reports in the longest prefix of events that can be merged into one batch. The
// reports must be of a kind that hosts send in batches (IsRoutine), and have the same host, grant and time.
func leadingRoutine(events []event.Event) (reports []statement.Report) {
	for _, e := range events[:min(len(events), statement.MaxBatch)] {
		var r statement.Report
		if reported, is := e.(*event.HostReported); is {
			_ = statement.DecodeStrict(reported.Proof.Payload, &r) // what cannot be read is not routine
		}
		if !r.What.IsRoutine() || r.Grant == "" || e.Head().At != events[0].Head().At ||
			(reports != nil && (r.Host != reports[0].Host || r.Grant != reports[0].Grant)) {
			break
		}
		reports = append(reports, r)
	}
	return reports
}
