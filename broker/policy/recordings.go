package policy

import (
	"slices"
	"strings"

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

// Recipient is a public key of age: age1pq1… for a hybrid key, which is post-quantum, or age1… for an X25519 key.
type Recipient string

// IsHybrid reports whether the recipient has the form of a hybrid key. It does not verify the checksum.
func (r Recipient) IsHybrid() bool { return len(r) == 1959 && isBech32(r, "age1pq1") }

func (r Recipient) isX25519() bool { return len(r) == 62 && isBech32(r, "age1") }

func isBech32(r Recipient, prefix string) bool {
	data, found := strings.CutPrefix(string(r), prefix)
	return found && strings.Trim(data, "023456789acdefghjklmnpqrstuvwxyz") == ""
}

// Limits of Recordings.
const (
	MaxRecipients = 16
	MinKeep       = statement.Day
	MaxKeep       = 3660 * statement.Day
)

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
		if !recipient.IsHybrid() && !recipient.isX25519() {
			// The message does not quote the value, which may be a secret key.
			c.report(below(path, "recipients"), "must be age public keys, which begin with age1")
		}
	}
	if slices.ContainsFunc(r.Recipients, Recipient.IsHybrid) {
		c.checkNewKey(below(path, "recipients"), "a post-quantum age key", "age-keygen -pq=false")
		if slices.ContainsFunc(r.Recipients, Recipient.isX25519) {
			c.report(below(path, "recipients"), "cannot mix post-quantum keys (age1pq1…) with older ones: replace all "+
				"of them at once, and keep the old secret keys for earlier recordings")
		}
	}
	if r.Keep < MinKeep || r.Keep > MaxKeep {
		c.report(below(path, "keep"), "must be between 1d and 3660d")
	}
}
