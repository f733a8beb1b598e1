package policyfile

import (
	"strconv"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
)

// descriptionField is the roleFields entry for a role's "description" key. Changes to it are reported by
// changes.descriptions.
var descriptionField = roleField{
	key:   "description",
	read:  func(r *reader, n *node, role *policy.Role) { role.Description, _ = r.text(n, "description") },
	write: func(_ style, r policy.Role) string { return quoteText(r.Description) },
}

// quoteText puts free text in quotes and escapes invisible characters. It returns "" for no text.
func quoteText(text string) string { return when(text != "", strconv.Quote(text)) }

// descriptions reports changes to the deployment's name and to the descriptions of roles.
func (c *changes) descriptions() {
	c.freeText("the deployment", "name", c.old.Name, c.new.Name)
	for _, name := range lists.KeysOfBoth(c.old.Roles, c.new.Roles) {
		if after, stays := c.new.Roles[name]; stays {
			c.freeText(string(name), "description", c.old.Roles[name].Description, after.Description)
		}
	}
}

func (c *changes) freeText(subject, key, before, after string) {
	switch {
	case before == after:
	case after == "":
		c.add("%s no longer has a %s%s", subject, key, was(quoteText(before)))
	default:
		c.add("%s has the %s %s%s", subject, key, quoteText(after), was(quoteText(before)))
	}
}
