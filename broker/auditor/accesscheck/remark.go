package accesscheck

import (
	"fmt"

	"pim-ssh/broker/statement"
)

// Kind says what a remark is about. Other programs may match on its values, so they must not change.
type Kind string

// Kinds of remark that mean something is wrong.
const (
	Unapproved     Kind = "unapproved"      // the signed messages do not prove the grant
	OutsideGrant   Kind = "outside-grant"   // a host, account or time that the grant does not cover
	Forged         Kind = "forged"          // an enrolment, report or chunk is not signed by the expected key
	Unconfirmed    Kind = "unconfirmed"     // a host's enrolment cannot be verified, so brokers could have made it up
	ReportsMissing Kind = "reports-missing" // host reports are missing, so whole sessions may be too
	Summed         Kind = "summed"          // a host reported only totals, not each session, so one may be unrecorded
	Unrecorded     Kind = "unrecorded"      // a session without a recording
	Missing        Kind = "missing"         // no store has a valid copy of some chunks
	Altered        Kind = "altered"         // a copy of a chunk was changed
	Foreign        Kind = "foreign"         // a chunk from another deployment, host, grant or recording
	Reordered      Kind = "reordered"       // a store returned a chunk out of order
	Twice          Kind = "twice"           // the host's key signed two chunks with the same number
	Replaced       Kind = "replaced"        // a signed chunk contradicts the audit log or the next chunk
	Unanchored     Kind = "unanchored"      // chunks that no hash in the audit log covers
	Cut            Kind = "cut"             // the session is over, but its recording has no final chunk
	Gap            Kind = "gap"             // the host says that it left something out
	Outlived       Kind = "outlived"        // the only gap is what ran on after the recording, which the role allows
	Unreadable     Kind = "unreadable"      // a valid chunk that cannot be decrypted or decoded
)

// Kinds of remark that are only informational.
const (
	Running     Kind = "running"     // the session or its upload may not be finished
	Expired     Kind = "expired"     // chunks that the policy allowed brokers to delete
	NoCommand   Kind = "no-command"  // a login has no recording, perhaps because it only forwarded ports
	Elsewhere   Kind = "elsewhere"   // a session that is recorded under another grant
	WorkLeft    Kind = "work-left"   // work may continue outside the sessions, for example in a container
	Unavailable Kind = "unavailable" // a store did not answer; chunks stored only there count as missing
)

// IsFault reports whether remarks of this kind indicate a problem, and are not just informational.
func (k Kind) IsFault() bool {
	switch k {
	case Running, Expired, NoCommand, Elsewhere, WorkLeft, Unavailable:
		return false
	default:
		return true
	}
}

// Remark is a problem or note to show to whoever views a recording. The Text field is a complete sentence, which
// already mentions the numbers and times from the other fields. It may contain untrusted text from hosts and brokers,
// so escape it before display.
type Remark struct {
	Kind      Kind                  `json:"kind"`
	Host      statement.HostName    `json:"host,omitzero"`
	Session   string                `json:"session,omitzero"`
	Recording statement.RecordingID `json:"recording,omitzero"`
	First     uint64                `json:"first,omitzero"` // First and Last are a range of chunk or report numbers
	Last      uint64                `json:"last,omitzero"`
	From      statement.Time        `json:"from,omitzero"`
	Until     statement.Time        `json:"until,omitzero"`
	Text      string                `json:"text"`

	Recipients []string `json:"recipients,omitempty"` // the keys that undecryptable chunks were encrypted for
}

func (r Remark) withText(kind Kind, format string, args ...any) Remark {
	r.Kind = kind
	r.Text = fmt.Sprintf(format, args...)
	return r
}

// numbered returns a subject such as "chunk 3" or "chunks 3 to 5", and the matching "is" or "are".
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
