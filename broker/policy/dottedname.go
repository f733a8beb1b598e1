package policy

import "pim-ssh/broker/statement"

// dottedNamesVersion is the first version in which the name of a user, a machine or a custodian may have a dot. Every
// other mention of one of them must refer to such a name, so it needs no check of its own.
const dottedNamesVersion = 6

func (c *checker) checkDottedName(path []string, name statement.Person) {
	if name.IsDotted() {
		c.checkVersion(path, dottedNamesVersion)
	}
}
