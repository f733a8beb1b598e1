package verify

import (
	"fmt"

	"pim-ssh/broker/statement"
)

// Kind says what a remark is about. Programs may rely on these words.
type Kind string

// Faults.
const (
	Unapproved     Kind = "unapproved"      // the signed statements prove no such grant
	OutsideGrant   Kind = "outside-grant"   // a host, account or time that the grant does not cover
	Forged         Kind = "forged"          // an enrolment, report or piece that the right key did not sign
	Unconfirmed    Kind = "unconfirmed"     // an enrolment that may be genuine, but that brokers could have made up
	ReportsMissing Kind = "reports-missing" // so whole sessions may be missing
	Summed         Kind = "summed"          // a host only counted sessions, so one without a recording would not show
	Unrecorded     Kind = "unrecorded"      // a session without a recording
	Missing        Kind = "missing"         // pieces of which no store has a sound copy
	Altered        Kind = "altered"         // a copy of a piece was changed
	Foreign        Kind = "foreign"         // a piece of another deployment, host, grant or recording
	Reordered      Kind = "reordered"       // a store has a piece in the place of another
	Twice          Kind = "twice"           // the host's key signed two pieces of one number
	Replaced       Kind = "replaced"        // the host's key signed pieces that its anchor or its next piece contradicts
	Unanchored     Kind = "unanchored"      // pieces that no anchor covers
	Cut            Kind = "cut"             // the session is over, and its recording has no last piece
	Gap            Kind = "gap"             // the host says that it left something out
	Unreadable     Kind = "unreadable"      // a sound piece that the identities do not open, or whose events are broken
)

// Other remarks.
const (
	Running     Kind = "running"     // more may come
	Expired     Kind = "expired"     // pieces that the policy let brokers delete
	NoCommand   Kind = "no-command"  // a login without a recording, which may only have forwarded ports
	Elsewhere   Kind = "elsewhere"   // a session that is recorded under another grant
	Unavailable Kind = "unavailable" // a store did not answer; what it alone has counts as missing
)

// IsFault reports whether something is wrong.
func (k Kind) IsFault() bool {
	switch k {
	case Running, Expired, NoCommand, Elsewhere, Unavailable:
		return false
	default:
		return true
	}
}

// Remark is one thing that a reader must know. Text is a whole sentence, with the numbers and times of the other fields.
// It may quote hosts and brokers: escape it.
type Remark struct {
	Kind      Kind                  `json:"kind"`
	Host      statement.HostName    `json:"host,omitzero"`
	Session   string                `json:"session,omitzero"`
	Recording statement.RecordingID `json:"recording,omitzero"`
	First     uint64                `json:"first,omitzero"` // number of a piece, or of a report
	Last      uint64                `json:"last,omitzero"`
	From      statement.Time        `json:"from,omitzero"`
	Until     statement.Time        `json:"until,omitzero"`
	Text      string                `json:"text"`

	Recipients []string `json:"recipients,omitempty"` // of that time, for pieces that the identities do not open
}

func (r Remark) saying(kind Kind, format string, args ...any) Remark {
	r.Kind = kind
	r.Text = fmt.Sprintf(format, args...)
	return r
}

// numbered returns "piece 3" or "pieces 3 to 5", and the form of "to be" that goes with it.
func numbered(what string, first, last uint64) (subject, is string) {
	if first == last {
		return fmt.Sprintf("%s %d", what, first), "is"
	}
	return fmt.Sprintf("%ss %d to %d", what, first, last), "are"
}

func period(from, until statement.Time) string {
	if until == 0 {
		return fmt.Sprintf("after %s", from)
	}
	return fmt.Sprintf("between %s and %s", from, max(from, until))
}
