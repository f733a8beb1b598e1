package policyfile

import (
	"errors"
	"fmt"
	"strings"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// defaultKeep retains recordings for a year, plus a month in which to audit that year.
const defaultKeep = 400 * statement.Day

// recordField is the roleFields entry for a role's "record" key.
var recordField = roleField{
	key:   "record",
	read:  func(r *reader, n *node, role *policy.Role) { role.Record = r.record(n) },
	write: func(_ style, r policy.Role) string { return string(r.Record) },
	diff: func(c roleChange) {
		before := c.before.Record
		after := c.after.Record
		switch {
		case before == after:
		case after == policy.RecordNone:
			c.add("%s is no longer recorded", c.name)
		case after == policy.RecordRequired:
			c.add("%s is now recorded, and hosts refuse or end sessions that they cannot record", c.name)
		case before == policy.RecordRequired:
			c.add("%s is still recorded, but now also works where hosts cannot record", c.name)
		default:
			c.add("%s is now recorded", c.name)
		}
	},
	explain: func(_ Query, r policy.Role) Rule { return ruleOf(Recorded(r.Record)) },
}

// Recorded returns a sentence that tells a role's holder what is recorded, or "" if nothing is.
func Recorded(record policy.Record) string {
	if record == policy.RecordNone {
		return ""
	}
	return "logins and sudo commands are recorded, including terminal output and the input and output of commands" +
		when(record == policy.RecordRequired, "; a session that cannot be recorded is refused")
}

func (r *reader) record(n *node) policy.Record {
	if n.Kind == yamlfile.Bool {
		return policy.Record(when(n.IsTrue(), string(policy.RecordOn)))
	}
	if policy.Record(textOf(n)) == policy.RecordRequired {
		return policy.RecordRequired
	}
	r.Report(n, "record must be true, false or required")
	return policy.RecordNone
}

func (r *reader) recordings(n *node) *policy.Recordings {
	recordings := &policy.Recordings{Keep: defaultKeep}
	r.object(n, "recordings", nil,
		r.listField("recipients", true, &recordings.Recipients, parseRecipient),
		scalarField("keep", false, &recordings.Keep, r.duration),
	)
	return recordings
}

// parseRecipient parses an age public key and verifies its checksum. Errors do not quote the input, which may be a
// secret key.
func parseRecipient(s string) (policy.Recipient, error) {
	if strings.Contains(strings.ToUpper(s), "AGE-SECRET-KEY-") {
		return "", errors.New("this recipient is a secret key: create a new key with pim-ssh audit keygen, and list " +
			"its public key")
	}
	found, err := agekey.Parse(s)
	if err != nil {
		return "", err
	}
	return policy.Recipient(fmt.Sprint(found[0])), nil
}

func (y *yamlText) recordings(doc *policy.Document) {
	if r := doc.Recordings; r != nil {
		y.line(0, "recordings: {recipients: %s, keep: %s}", flowList(signed, r.Recipients), r.Keep.TextInOneUnit())
	}
}

func (c *changes) recordings() {
	before := c.old.Recordings
	after := c.new.Recordings
	switch {
	case after == nil && before != nil:
		c.add("recordings is removed: hosts stop sending recordings, including those of break-glass sessions")
		return
	case after == nil:
		return
	case before == nil:
		c.add("brokers keep recordings for %s, including those of break-glass sessions", after.Keep.TextInOneUnit())
		before = &policy.Recordings{}
	case before.Keep != after.Keep:
		c.add("brokers keep recordings for %s%s%s", after.Keep.TextInOneUnit(),
			was(before.Keep.TextInOneUnit()), when(after.Keep < before.Keep, ": older recordings will be deleted"))
	}

	removed, added := removedAndAdded(before.Recipients, after.Recipients)
	for _, recipient := range added {
		c.add("anyone who has the key %s can read all new recordings, including any secrets in them", agekey.Short(recipient))
	}
	for _, recipient := range removed {
		c.add("the key %s cannot decrypt new recordings; it can still decrypt earlier ones", agekey.Short(recipient))
	}
}
