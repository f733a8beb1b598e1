package policyfile

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// defaultArchiveKeep makes brokers keep the last three months of the audit log.
const defaultArchiveKeep = 90 * statement.Day

func (r *reader) archive(n *node) *policy.Archive {
	archive := &policy.Archive{Keep: defaultArchiveKeep}
	r.object(n, "archive", nil,
		r.textField("at", true, &archive.At),
		scalarField("keep", false, &archive.Keep, r.duration),
	)
	return archive
}

func (y *yamlText) archive(doc *policy.Document) {
	if a := doc.Archive; a != nil {
		y.line(0, "archive: {at: %s, keep: %s}", scalar(signed, a.At), a.Keep.TextInOneUnit())
	}
}

func (c *changes) archive() {
	before := c.old.Archive
	after := c.new.Archive
	switch {
	case before == nil && after == nil:
	case after == nil:
		c.add("archive is removed: brokers stop deleting events; those already deleted exist only in %s", before.At)
	case before == nil:
		c.add("a single operator can make brokers delete events older than %s; they then exist only in the archive %s",
			after.Keep.TextInOneUnit(), after.At)
	default:
		if before.At != after.At {
			c.add("the archive location is %s%s: copy all its files there first", after.At, was(before.At))
		}
		if before.Keep != after.Keep {
			c.add("a single operator can make brokers delete events older than %s%s", after.Keep.TextInOneUnit(),
				was(before.Keep.TextInOneUnit()))
		}
	}
}
