package lint

import "pim-ssh/broker/statement"

// shortKeep is the lowest archive.keep that gets no warning. With less, auditors have too little time to notice a bad
// archive before brokers delete the events.
const shortKeep = 30 * statement.Day

func (l *linter) archive() {
	if a := l.doc.Archive; a != nil && a.Keep < shortKeep {
		l.warn([]string{"archive", "keep"}, "is short: with one stolen operator key, an attacker can make brokers "+
			"delete all older events; set it to 30d or more")
	}
}
