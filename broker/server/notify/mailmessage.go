package notify

import (
	"crypto/sha256"
	"fmt"
	"mime"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/wneessen/go-mail"

	"pim-ssh/broker/lib/text"
)

// letter is one mail to one mailbox. A resent mail has the same Message-ID, even if another broker sends it.
type letter struct {
	from, fromName, to string
	subject, body      string
	date               time.Time
	deployment         string
}

func (l letter) message() *mail.Msg {
	m := mail.NewMsg(mail.WithNoDefaultUserAgent())
	m.SetDateWithValue(l.date.UTC())
	m.SetMessageIDWithValue(l.id())
	m.SetGenHeader("Auto-Submitted", "auto-generated")
	m.SetGenHeader("X-Auto-Response-Suppress", "OOF, AutoReply") // Exchange's equivalent of Auto-Submitted

	// go-mail's own From and To reject or mangle an address without a domain.
	from := "<" + l.from + ">"
	if name := text.Printable(l.fromName); !isASCII(name) {
		from = mime.BEncoding.Encode("utf-8", name) + " " + from
	} else if name != "" {
		from = strconv.Quote(name) + " " + from
	}
	m.SetGenHeaderPreformatted("From", from)
	m.SetGenHeaderPreformatted("To", l.to)

	// Break up text that looks like a MIME encoded word. A mail client would decode it and show a different subject.
	subject := strings.ReplaceAll(text.Printable(l.subject), "=?", "= ?")
	// go-mail can fold repeated spaces into a blank line, which some readers take for the end of the headers.
	m.Subject(strings.Join(strings.Fields(subject), " "))
	m.SetBodyString(mail.TypeTextPlain, l.subject+"\n"+l.body+"\n")
	return m
}

func (l letter) id() string {
	domain := l.from[strings.LastIndex(l.from, "@")+1:]
	if !isASCII(domain) || domain == "" {
		domain = "pim-ssh.invalid"
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{l.deployment, l.to, l.subject, l.body}))
	return fmt.Sprintf("%x@%s", sum[:16], domain)
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c > unicode.MaxASCII })
}
