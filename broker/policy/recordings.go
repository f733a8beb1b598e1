package policy

import (
	"regexp"
	"sync"

	"pim-ssh/broker/statement"
)

// Record says whether hosts record the logins and sudo runs of a role's grants.
type Record string

// The possible values. By default nothing is recorded.
const (
	RecordNone     Record = ""
	RecordOn       Record = "true"     // if recording fails, the session continues, and auditors see a gap
	RecordRequired Record = "required" // if recording fails, the host refuses or ends the session
)

// Recordings says for whom hosts encrypt session recordings, and how long brokers keep them. If it is set, hosts also
// upload sudo's recordings of break-glass sessions.
type Recordings struct {
	Recipients []Recipient       `json:"recipients"` // any one recipient can decrypt every recording
	Keep       statement.Seconds `json:"keep"`
}

// Recipient is an X25519 public key of age: age1…
type Recipient string

// Limits of Recordings.
const (
	MaxRecipients = 16
	MinKeep       = statement.Day
	MaxKeep       = 3660 * statement.Day
)

var recipientForm = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^age1[02-9ac-hj-np-z]{58}$`)
})

func (c *checker) checkRecord(path []string, role Role) {
	switch {
	case role.Record == RecordNone:
	case role.Record != RecordOn && role.Record != RecordRequired:
		c.report(path, "must be true or required, not %.40q", role.Record)
	case c.doc.Recordings == nil:
		c.report(path, "nobody could decrypt the recordings: list their recipients under recordings")
	case role.Record == RecordRequired && len(role.Groups) > 0:
		c.report(path, "groups apply to the user's ordinary logins, which are not recorded: move the groups to a "+
			"separate role")
	}
}

func (c *checker) checkRecordings() {
	r := c.doc.Recordings
	path := at("recordings")
	if r == nil {
		return
	}
	c.checkVersion(path, 5)
	c.checkSet(below(path, "recipients"), r.Recipients)
	if len(r.Recipients) == 0 || len(r.Recipients) > MaxRecipients {
		c.report(below(path, "recipients"), "must list 1 to %d keys", MaxRecipients)
	}
	for _, recipient := range r.Recipients {
		if !recipientForm().MatchString(string(recipient)) {
			// The message does not quote the value, which may be a secret key.
			c.report(below(path, "recipients"), "must be age public keys, which begin with age1")
		}
	}
	if r.Keep < MinKeep || r.Keep > MaxKeep {
		c.report(below(path, "keep"), "must be between 1d and 3660d")
	}
}
