package policy

import "pim-ssh/broker/statement"

// dottedNamesVersion is the first version in which the name of a user, a machine or a custodian may have a dot. Every
// other mention of one of them must refer to such a name, so it needs no check of its own.
const dottedNamesVersion = 6

func (d *Document) hasDottedNames() bool {
	return hasDottedKey(d.People) || hasDottedKey(d.Machines) || hasDottedKey(d.Custodians())
}

func hasDottedKey[Name ~string, V any](byName map[Name]V) bool {
	for name := range byName {
		if statement.Person(name).IsDotted() {
			return true
		}
	}
	return false
}

func (c *checker) checkDottedName(path []string, name statement.Person) {
	if name.IsDotted() {
		c.checkVersion(path, dottedNamesVersion)
	}
}
