package notify

import (
	"crypto/sha256"
	"fmt"
	"net/mail"
	"strings"
	"time"
	"unicode"

	gomail "github.com/wneessen/go-mail"

	"pim-ssh/broker/lib/text"
)

// letter is one mail to one mailbox. A resent mail has the same Message-ID, even if another broker sends it.
type letter struct {
	from, fromName, to string
	subject, body      string
	date               time.Time
	deployment         string
}

func (l letter) message() *gomail.Msg {
	m := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
	m.SetDateWithValue(l.date.UTC())
	m.SetMessageIDWithValue(l.id())
	m.SetGenHeader("Auto-Submitted", "auto-generated")
	m.SetGenHeader("X-Auto-Response-Suppress", "OOF, AutoReply") // Exchange's equivalent of Auto-Submitted

	// go-mail's own From and To reject or mangle an address without a domain.
	name := strings.TrimSuffix((&mail.Address{Name: text.Printable(l.fromName)}).String(), "<@>")
	m.SetGenHeaderPreformatted("From", name+"<"+l.from+">")
	m.SetGenHeaderPreformatted("To", l.to)

	// Break up text that looks like a MIME encoded word. A mail client would decode it and show a different subject.
	subject := strings.ReplaceAll(text.Printable(l.subject), "=?", "= ?")
	// go-mail can fold repeated spaces into a blank line, which some readers take for the end of the headers.
	m.Subject(strings.Join(strings.Fields(subject), " "))
	m.SetBodyString(gomail.TypeTextPlain, l.subject+"\n"+l.body+"\n")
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
