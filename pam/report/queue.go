package report

import (
	"bytes"
	"encoding/json/v2"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Reports wait in memory for up to a second before they are signed and saved. Each is also appended to a backup file in
// /run (queue.copy), so that none is lost if the agent is killed.
//
// Just before a report is saved, its future sequence number is appended to the backup too. A restarted agent compares
// those numbers with the last number that was really used. That tells it which reports in the backup it still has to
// save.

// queue holds unsigned reports that will be saved together.
type queue struct {
	reports   []statement.Report
	positions []int // for each report, its index among the reports in the backup file in /run
	dropped   int   // the number of reports lost
	copy      *storage.QueueCopy
}

// queueLine is one line of a queue's backup file in /run. There are two kinds of lines. The first holds only a report.
// The second says that a sequence number (Number) is about to be given to some reports, identified by their indexes in
// the file (Positions). If several lines have the same Number, the last one wins.
type queueLine struct {
	Report    *statement.Report `json:"report,omitzero"`
	Number    uint64            `json:"number,omitzero"`
	Positions []int             `json:"positions,omitempty"`
}

func (q *queue) add(report statement.Report, now statement.Time) {
	q.positions = append(q.positions, len(q.reports))
	q.reports = append(q.reports, report)
	report = tidied(report, now)
	report.Head = statement.Head{Created: now, NotAfter: now} // a zero time cannot be encoded; signing replaces the head
	q.note(queueLine{Report: &report})
}

// drop counts a report that is lost because the queue is full. It also empties the queue's backup file in /run. If the
// agent is killed now, the empty file tells the next agent that reports were lost, so that brokers still see a gap.
func (q *queue) drop() {
	q.dropped++
	q.copy.Abandon()
}

func (q *queue) note(line queueLine) {
	data, err := json.Marshal(line)
	if err != nil {
		q.copy.Abandon()
		return
	}
	q.copy.Append(append([]byte{'\n'}, data...)) // Start with a newline, in case a killed agent left the previous line unfinished.
}

// inheritQueues returns the reports that earlier agents queued but did not save, oldest first. Call it before using any
// sequence number.
func inheritQueues(agentDir *storage.AgentDir) (queues []*queue) {
	for _, c := range agentDir.QueueCopies() {
		q, unused := parseQueue(c.Read(), agentDir.LastSequence())
		q.copy = c
		// The killed agent assigned these sequence numbers in the backup file, but never used them. Cancel each
		// assignment by appending a line without positions. Otherwise, once other reports have used the numbers,
		// another restart would wrongly conclude that this queue's reports were saved.
		for _, number := range unused {
			q.note(queueLine{Number: number})
		}
		queues = append(queues, q)
	}
	return queues
}

// parseQueue parses a queue's backup file, and returns in q the reports that were never saved. A report counts as saved
// if the file assigns it a sequence number no higher than lastUsed. Any higher numbers in the file were assigned but
// never used, and are returned in unused.
func parseQueue(data []byte, lastUsed uint64) (q *queue, unused []uint64) {
	q = &queue{}
	if len(data) == 0 {
		q.dropped++
	}

	var reports []statement.Report
	numbered := map[uint64][]int{}
	for text := range bytes.Lines(bytes.TrimPrefix(data, []byte{'\n'})) {
		var line queueLine
		switch {
		case json.Unmarshal(text, &line) != nil:
			q.dropped++
		case line.Report != nil:
			reports = append(reports, *line.Report)
		default:
			numbered[line.Number] = line.Positions
		}
	}

	isSaved := map[int]bool{}
	for number, positions := range numbered {
		if number > lastUsed {
			unused = append(unused, number)
			continue
		}
		for _, position := range positions {
			isSaved[position] = true
		}
	}

	for position, report := range reports {
		if !isSaved[position] {
			q.reports = append(q.reports, report)
			q.positions = append(q.positions, position)
		}
	}
	slices.Sort(unused)
	return q, unused
}
