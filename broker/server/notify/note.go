package notify

import (
	"fmt"
	"regexp"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// note is a message in words, for no service in particular. Each sender escapes and cuts it as its service needs.
type note struct {
	preview  string // who wants what, in one line. It has names, and no text that a person or a host wrote.
	mentions string // in the service's markup; it comes only from broker.yaml, and is the one part that is not escaped
	lines    []line
	link     string // to our page, or ""
	severity policy.Severity
	id       string
	at       statement.Time
}

// line is one line of a note.
type line struct {
	label string // such as "why: ", or ""
	text  string // a line without it is left out
	ours  bool   // no person or host wrote it, so it is not quoted
}

// markup says how a service must get each part of a note, so that it shows it and obeys none of it.
type markup struct {
	words func(string) string // our own, which hold names
	quote func(string) string // of people and hosts
	link  func(string) string
}

func same(s string) string { return s }

// plain is for services that obey no markup.
var plain = markup{same, func(s string) string { return "> " + s }, same}

// What a line may have, in bytes.
const (
	longestLine   = 900 // a line of mail has at most 998
	longestListed = 160 // of a quote in a digest
)

func printable(s string, most int) string { return text.Shorten(text.Printable(s), most) }

// entryInCommand finds the id of an entry whose @ was replaced. It mentions nobody, and must work when it is pasted.
var entryInCommand = regexp.MustCompile(`^(pim-ssh \w+ e-\d+)＠`)

// write returns the title and the body of one note, or of a digest. It cuts each line to so many bytes before it is
// escaped.
func (k markup) write(notes []note, most int) (title, body string) {
	title = notes[0].preview
	quoted := most
	if len(notes) > 1 {
		title = fmt.Sprintf("%d messages, the first: %s", len(notes), notes[0].preview)
		quoted = min(most, longestListed)
	}
	var lines []string
	for _, n := range notes {
		if len(notes) > 1 {
			lines = append(lines, "", k.words(printable(n.preview, most)))
		}
		if n.mentions != "" {
			lines = append(lines, n.mentions)
		}
		for _, l := range n.lines {
			if l.text != "" && l.ours {
				lines = append(lines, l.label+entryInCommand.ReplaceAllString(k.words(printable(l.text, most)), "$1@"))
			} else if l.text != "" {
				lines = append(lines, l.label+k.quote(printable(l.text, quoted)))
			}
		}
		if n.link != "" {
			lines = append(lines, k.link(n.link))
		}
		lines = append(lines, fmt.Sprintf("id %s, %s", n.id, n.at))
	}
	return "pim-ssh: " + k.words(printable(title, most)), strings.Join(lines, "\n")
}
