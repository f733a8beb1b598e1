package policyfile

import (
	"fmt"
	"strconv"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// passkeysField is the roleFields entry for a role's "passkeys" key.
var passkeysField = roleField{
	key:   "passkeys",
	read:  func(r *reader, n *node, role *policy.Role) { role.Passkeys = r.number(n, "passkeys") },
	write: func(_ style, r policy.Role) string { return when(r.Passkeys != 0, strconv.Itoa(r.Passkeys)) },
	diff: func(c roleChange) {
		switch after := Passkeys(c.after); {
		case c.before.Passkeys == c.after.Passkeys && Passkeys(c.before) == after:
		case after == "":
			c.add("%s no longer accepts approvals by passkey; grants that depend on one will end", c.name)
		case c.after.Passkeys < c.before.Passkeys:
			c.add("%s accepts %s; grants that depend on more will end", c.name, after)
		default:
			c.add("%s accepts %s: %s", c.name, after, approvalServerExposureText(c.after, c.after.Passkeys))
		}
	},
	explain: func(q Query, r policy.Role) Rule {
		if r.Passkeys == 0 {
			return Rule{}
		}
		accepts := fmt.Sprintf("accepts %s, on %s", Passkeys(r), q.Policy.Page)
		return ruleOf(append([]string{accepts}, ApprovalServerExposureOf(q.Policy, q.Name, statement.TimeOf(q.Now)).Lines...)...)
	},
}

// Passkeys describes how many of a role's approvals may be signed with a passkey, such as "1 of its 2 approvals by
// passkey". It returns "" if the role accepts no passkeys.
func Passkeys(role policy.Role) string {
	switch slots := policy.Slots(role.Quorum()); {
	case role.Passkeys == 0:
		return ""
	case role.Passkeys < slots:
		return fmt.Sprintf("%d of its %d approvals by passkey", role.Passkeys, slots)
	}
	return "every approval by passkey"
}

// ParsePasskey parses a passkey as the mobile approval server shows it, and separates the comment at its end.
func ParsePasskey(written string) (PublicKey, error) {
	key, comment := splitKey(written)
	if _, err := statement.ParsePasskey(string(key)); err != nil {
		return PublicKey{}, fmt.Errorf("%.40q is not a passkey: copy the whole line that the mobile approval server "+
			"shows after enrolment", written)
	}
	return PublicKey{Key: key, Comment: comment}, nil
}

// splitKey splits a public key's line into the key (the first two words) and its comment.
func splitKey(written string) (key statement.Key, comment string) {
	words := strings.Fields(written)
	n := min(2, len(words))
	return statement.Key(strings.Join(words[:n], " ")), strings.Join(words[n:], " ")
}

func (r *reader) passkeys(n *node) []statement.Key {
	return r.textList(n, "passkeys", func(written string) (statement.Key, error) {
		public, err := ParsePasskey(written)
		return public.Key, err
	})
}

// passkeysText returns the passkeys field to append to a user's mapping, or "" if there are none.
func passkeysText(keys []statement.Key) string {
	return when(len(keys) > 0, ", passkeys: "+flowList(signed, keys))
}

func (y *yamlText) page(doc *policy.Document) {
	if doc.Page != "" {
		y.line(0, "page: %s", scalar(signed, doc.Page))
	}
}

func (c *changes) page() {
	before := c.old.Page
	after := c.new.Page
	switch {
	case before == after:
	case after == "":
		c.add("the mobile approval server %s is removed: passkeys stop working, and grants that depend on one will end", before)
	case before == "":
		c.add("passkeys are used on the mobile approval server %s: its administrator controls what a passkey tap signs", after)
	default:
		c.add("passkeys are used on the mobile approval server %s%s: grants that depend on an approval from the old "+
			"server will end", after, was(string(before)))
	}
}

func (c *changes) passkeys(person statement.Person) {
	removed, added := removedAndAdded(c.old.People[person].Passkeys, c.new.People[person].Passkeys)
	for _, key := range added {
		c.add("%s approves, denies and revokes with the passkey %s", person, key.Fingerprint())
	}
	for _, key := range removed {
		c.addLoss("%s no longer signs with the passkey %s", person, key.Fingerprint())
	}
}

// AddPasskey adds a passkey to a listed user.
func (e *Editor) AddPasskey(person statement.Person, key PublicKey) {
	e.Append(Word(strings.TrimSpace(string(key.Key)+" "+key.Comment)), "people", string(person), "passkeys")
}

// RemovePasskey removes one of a user's passkeys.
func (e *Editor) RemovePasskey(person statement.Person, key statement.Key) {
	e.change(e.find("people", string(person), "passkeys"), func(item *node) bool {
		written, _ := splitKey(item.Text)
		return written == key
	})
}
