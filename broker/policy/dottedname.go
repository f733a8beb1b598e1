package policy

import "pim-ssh/broker/statement"

// dottedNamesVersion is the first format version that allows dots in the names of users, workload identities and
// custodians. Only definitions are checked, because every other use of a name must refer to one.
const dottedNamesVersion = 6

func (c *checker) checkDottedName(path []string, name statement.Person) {
	if name.IsDotted() {
		c.checkVersion(path, dottedNamesVersion)
	}
}
