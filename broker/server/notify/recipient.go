package notify

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// recipient is who can fail alone: a person of an address, or one of its mailboxes.
type recipient string

func (m *message) recipient() recipient {
	if m.mailbox == 0 {
		return recipient(m.to)
	}
	return recipient(string(m.to) + "#" + strconv.Itoa(m.mailbox))
}

// mailboxes returns how many copies of a message the sender sends.
func (r route) mailboxes() int {
	if many, is := r.sender.(interface{ mailboxes() int }); is {
		return many.mailboxes()
	}
	return 1
}

// recipients describes how the address's messages are divided among recipients. Do not reword it: it is saved in
// deliveries.json, and compared with what other brokers and earlier releases wrote.
func (r route) recipients() string {
	return fmt.Sprintf("per_person=%t issuer=%s mailboxes=%d", r.perPerson, r.issuer, r.mailboxes())
}

// addressable matches the names that mean nothing else in a URL or a mail's header. A provider can give any other.
var addressable = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.@-]*$`)

var errUnaddressable = errors.New("this name cannot replace {person}: it may contain only letters, digits and _ . @ -")

// forEachMailbox returns a copy of each message for each mailbox. It gives up those whose person cannot be put into the
// URL.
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
