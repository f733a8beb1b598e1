package notify

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"slices"
	"strings"
	"time"
	"unicode"

	"pim-ssh/broker/lib/text"
)

// Line lengths for mail, following RFC 5322: the width at which headers are wrapped, and the hard limit for any line.
const (
	foldAt          = 76
	longestMailLine = 998
)

// letter is one mail to one mailbox. Its encoding is deterministic, so a resent mail has the same Message-ID, even if
// another broker sends it.
type letter struct {
	from, fromName, to string
	subject, body      string
	date               time.Time
	deployment         string
}

// bytes returns the encoded mail. eightBit says whether the server supports 8BITMIME.
func (l letter) bytes(eightBit bool) []byte {
	body := l.subject + "\n" + l.body + "\n"
	tooLong := func(line string) bool { return len(line) > longestMailLine }
	encoding := "8bit"
	switch {
	case !eightBit && !isASCII(body), slices.ContainsFunc(strings.Split(body, "\n"), tooLong):
		encoding = "quoted-printable"
	case isASCII(body):
		encoding = "7bit"
	}

	from := l.from
	if l.fromName != "" {
		name := (&mail.Address{Name: text.Printable(l.fromName), Address: "a@b"}).String()
		// Add the address by hand, because mail.Address.String mangles an address without a domain.
		from = strings.TrimSuffix(name, "<a@b>") + "<" + l.from + ">"
	}
	// Break up text that looks like a MIME encoded word. A mail client would decode it and show a different subject.
	subject := strings.ReplaceAll(text.Printable(l.subject), "=?", "= ?")

	var b bytes.Buffer
	for _, header := range []string{
		"Date: " + l.date.UTC().Format(time.RFC1123Z),
		"From: " + from,
		"To: " + l.to,
		"Subject: " + mime.QEncoding.Encode("utf-8", subject),
		"Message-ID: " + l.id(),
		"Auto-Submitted: auto-generated",
		"X-Auto-Response-Suppress: OOF, AutoReply", // Exchange's equivalent of Auto-Submitted
		"MIME-Version: 1.0",
		"Content-Type: text/plain; charset=utf-8",
		"Content-Transfer-Encoding: " + encoding,
	} {
		b.WriteString(fold(header) + "\r\n")
	}
	b.WriteString("\r\n")

	if encoding == "quoted-printable" {
		w := quotedprintable.NewWriter(&b)
		w.Write([]byte(body)) // writing to a buffer cannot fail
		w.Close()
	} else {
		b.WriteString(strings.ReplaceAll(body, "\n", "\r\n"))
	}
	return b.Bytes()
}

func (l letter) id() string {
	domain := l.from[strings.LastIndex(l.from, "@")+1:]
	if !isASCII(domain) || domain == "" {
		domain = "pim-ssh.invalid"
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{l.deployment, l.to, l.subject, l.body}))
	return fmt.Sprintf("<%x@%s>", sum[:16], domain)
}

// fold wraps a long mail header into several lines, by inserting line breaks before spaces. The first word of the value
// always stays on the same line as the header's name.
func fold(header string) string {
	var b strings.Builder
	width := 0
	for i, word := range strings.Split(strings.TrimRight(header, " "), " ") {
		if i > 1 && word != "" && width+1+len(word) > foldAt {
			b.WriteString("\r\n")
			width = 0
		}
		if i > 0 {
			word = " " + word
		}
		b.WriteString(word)
		width += len(word)
	}
	return b.String()
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c > unicode.MaxASCII })
}
