package policy

import "pim-ssh/broker/statement"

// dottedNamesVersion is the first format version that allows dots in the names of users, workload identities and
// custodians. It is enough to check each name where the policy defines it. Everywhere else, such as in a role, only
// defined names are accepted.
const dottedNamesVersion = 6

func (c *checker) checkDottedName(path []string, name statement.Person) {
	if name.IsDotted() {
		c.checkVersion(path, dottedNamesVersion)
	}
}
