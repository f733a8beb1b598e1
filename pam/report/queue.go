package report

import (
	"bytes"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Reports wait in memory for up to a second before they are signed and saved. So that killing the agent loses none,
// each is also appended to a file in /run, the queue's copy. Just before a report is saved, the sequence number that it
// will get is appended too. A restarted agent compares those numbers with the last number that was really used, and so
// knows which reports it still has to save.

// queue holds unsigned reports that will be saved together.
type queue struct {
	reports   []statement.Report
	positions []int // the position of each report in the queue's copy in /run
	dropped   int   // the number of reports lost
	copy      *storage.QueueCopy
}

// queueLine is one line of a queue's backup file in /run. It holds either a Report, or the sequence Number that is
// about to be given to the reports at Positions in that file. A later line with the same Number overrides an earlier
// one.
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
		// The killed agent noted these sequence numbers but never used them, so cancel them. Other reports may get them
		// now, and after another restart this queue's reports would wrongly look saved.
		for _, number := range unused {
			q.note(queueLine{Number: number})
		}
		queues = append(queues, q)
	}
	return queues
}

// parseQueue parses a queue's backup file, and returns the reports that were never saved. A report was saved if the
// file gives it a sequence number of at most lastUsed. The second result lists the file's higher numbers, which were
// never used.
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
