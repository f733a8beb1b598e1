package lint

import "pim-ssh/broker/statement"

// shortKeep is too short for auditors to notice that an operator's archive is not what it should be.
const shortKeep = 30 * statement.Day

func (l *linter) archive() {
	if a := l.doc.Archive; a != nil && a.Keep < shortKeep {
		l.warn([]string{"archive", "keep"}, "is short: with one stolen operator key, an attacker can make brokers "+
			"delete all older events; set it to 30d or more")
	}
}
