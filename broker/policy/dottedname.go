package policy

import "pim-ssh/broker/statement"

// dottedNamesVersion is the first format version that allows dots in the names of users, workload identities and
// custodians. A name is checked only where it is defined, because every other use must refer to a defined name.
const dottedNamesVersion = 6

func (c *checker) checkDottedName(path []string, name statement.Person) {
	if name.IsDotted() {
		c.checkVersion(path, dottedNamesVersion)
	}
}
