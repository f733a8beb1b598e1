package playback

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// ownLine is the prefix of the lines that pim-ssh itself prints, as opposed to lines from a recording.
const ownLine = "== "

// heading describes a recording: who did what, where and when. Its JSON must stay backward compatible.
type heading struct {
	Grant           string                `json:"grant"` // a grant's ID, or e-N@HOST for a break-glass session
	Person          string                `json:"person"`
	Role            statement.RoleName    `json:"role,omitzero"`
	Host            statement.HostName    `json:"host"`
	Session         string                `json:"session"`
	Service         string                `json:"service"`
	Account         statement.Account     `json:"account"`
	Recording       statement.RecordingID `json:"recording"`
	Began           statement.Time        `json:"began"`
	Until           statement.Time        `json:"until,omitzero"` // end time of the last chunk that was read
	recording.Begin `json:",embed"`

	isOpened bool // whether the recording's Begin event has been read
	// asRecorded is the command line that is stored in the recording itself. For sudo, it can differ from the command
	// in the audit log, which is quoted differently and may be truncated.
	asRecorded string

	Verdict verdict.Verdict `json:"verdict,omitzero"` // set once the recording has been read
}

func newHeading(a *accesscheck.Access, rec *accesscheck.Recording) *heading {
	h := &heading{Grant: a.ID, Person: a.Who, Host: rec.Host, Session: rec.Session, Service: rec.Service,
		Account: rec.Account, Recording: rec.ID, Began: rec.Began, Command: rec.Command}
	if a.Grant != nil {
		h.Role = a.Grant.Role
	}
	return h
}

// complete fills in the heading from the recording's first verified chunk. If both the chunk and the audit log name the
// command that ran, the heading uses the audit log's version, which the recorded user cannot have forged.
func (h *heading) complete(first accesscheck.Step) {
	h.Service = first.Header.Service
	h.Account = first.Header.Account
	h.Began = first.Header.Began
	if len(first.Events) == 0 || first.Events[0].Kind != recording.KindBegin {
		return
	}
	if begin, err := recording.DetailOf[recording.Begin](first.Events[0]); err == nil {
		h.asRecorded = begin.Command
		begin.Command = cmp.Or(h.Command, begin.Command)
		h.Begin = begin
		h.isOpened = true
	}
}

// noteFullCommand shows the full command as a note in the transcript, if the heading has only the audit log's truncated
// version.
func (h *heading) noteFullCommand(t *transcript) {
	if strings.HasSuffix(h.Command, "…") && h.asRecorded != "" && h.asRecorded != h.Command {
		t.event(recording.Event{Kind: recording.KindNote, Data: []byte("the full command: " + h.asRecorded)})
	}
}

func (h *heading) timeOf(at time.Duration) statement.Time {
	return h.Began.Add(statement.Seconds(at / time.Second))
}

func (h *heading) what() string {
	how := "login"
	if h.Service != "sshd" {
		how = cmp.Or(h.Service, "session")
	}
	switch {
	case h.Transfer != "":
		return fmt.Sprintf("%s for a transfer by %s, whose data is not recorded: %s", how, h.Transfer, h.Command)
	case h.Command != "":
		return how + ": " + h.Command
	case h.isOpened:
		return how + ": shell"
	}
	return how
}

func (h *heading) String() string {
	return fmt.Sprintf("%s on %s as %s at %s (%s, %s, recording %s), %s", h.Person, h.Host, h.Account, h.Began, h.Grant,
		h.Session, shortID(h.Recording), h.what())
}

// endingOf says how a command ended.
func endingOf(e recording.Event) string {
	end, _ := recording.DetailOf[recording.End](e) // if decoding fails, the result is just "ended"
	switch {
	case end.Why != "":
		return "ended: " + end.Why
	case end.Signal != "":
		return "ended by signal " + end.Signal
	case end.Status != nil:
		return fmt.Sprintf("ended with status %d", *end.Status)
	}
	return "ended"
}

// sizeOf parses the terminal size from a KindResize event.
func sizeOf(e recording.Event) (columns, rows int, ok bool) {
	_, err := fmt.Sscanf(string(e.Data), "%dx%d", &columns, &rows)
	return columns, rows, err == nil && columns > 0 && rows > 0
}
