package report

import (
	"bytes"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Reports wait for up to a second before they are signed. Each is appended to a copy in /run, so that killing the agent
// loses none. Just before reports are saved, their sequence number is appended to the copy too. A restarted agent knows
// which numbers were used, and so saves exactly the missing reports.

// queue holds unsigned reports that will be saved together.
type queue struct {
	reports   []statement.Report
	positions []int // the position of each report in the queue's copy in /run
	dropped   int   // the number of reports lost
	copy      *storage.QueueCopy
}

// queueLine is one line of a queue's copy. It holds either a report, or a sequence number with the positions of the
// reports that get it. A later line for the same number replaces an earlier one.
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

// drop counts a report that does not fit into the queue. It abandons the queue's copy in /run, so that a restarted
// agent also leaves a gap in the sequence numbers.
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
	q.copy.Append(append([]byte{'\n'}, data...)) // the newline comes first, because the last line may be torn
}

// inheritQueues returns the reports that earlier agents queued but did not save, oldest first. Call it before using any
// sequence number.
func inheritQueues(agentDir *storage.AgentDir) (queues []*queue) {
	for _, c := range agentDir.QueueCopies() {
		q, unused := parseQueue(c.Read(), agentDir.LastSequence())
		q.copy = c
		for _, number := range unused { // Cancel each unused sequence number in the copy, because another report may get that number.
			q.note(queueLine{Number: number})
		}
		queues = append(queues, q)
	}
	return queues
}

// parseQueue returns the unsaved reports of a copy: those without a sequence number up to lastUsed. It also returns the
// numbers above lastUsed that the copy mentions.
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
