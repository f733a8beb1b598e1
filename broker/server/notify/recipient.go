package notify

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// recipient identifies one user or mailbox at a destination. Failures and retries are tracked per recipient.
type recipient string

func (m *message) recipient() recipient {
	if m.mailbox == 0 {
		return recipient(m.to)
	}
	return recipient(string(m.to) + "#" + strconv.Itoa(m.mailbox))
}

// mailboxes returns the number of addresses in a mail destination's URL, each of which gets its own copy of a message.
// It returns 1 for other kinds of destination.
func (r route) mailboxes() int {
	if many, is := r.sender.(interface{ mailboxes() int }); is {
		return many.mailboxes()
	}
	return 1
}

// recipients summarises the settings that determine who the destination's recipients are. Saved progress for individual
// recipients is used only if this text is unchanged. Do not reword it: it is stored in deliveries.json, and compared
// with what other brokers and earlier releases wrote.
func (r route) recipients() string {
	return fmt.Sprintf("per_person=%t issuer=%s mailboxes=%d", r.perPerson, r.issuer, r.mailboxes())
}

// addressable matches the user names that are safe to put into a URL or a mail header. Names from an identity provider
// may contain other characters.
var addressable = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.@-]*$`)

var errUnaddressable = errors.New("this name cannot replace {person}: it may contain only letters, digits and _ . @ -")

// forEachMailbox returns a copy of each message for each mailbox. It drops messages for users whose names are unsafe in
// a URL.
func (q *queue) forEachMailbox(messages []message) (copies []message) {
	for _, m := range messages {
		if m.to != "" && !addressable.MatchString(string(m.to)) {
			q.finish([]message{m}, errUnaddressable)
			continue
		}
		for m.mailbox = range q.mailboxes() {
			copies = append(copies, m)
		}
	}
	return copies
}
