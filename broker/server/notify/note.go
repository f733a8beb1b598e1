package notify

import (
	"fmt"
	"regexp"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// note is the text of a notification, independent of any service. Each sender escapes and truncates it as needed.
type note struct {
	preview string // one-line summary; contains names, but no free text from users or hosts
	// Mentions holds @-mentions in the service's own syntax. It is the only field that is not escaped, and comes only
	// from broker.yaml.
	mentions string
	lines    []line
	link     string // URL on the mobile approval server, or ""
	severity policy.Severity
	id       string
	at       statement.Time
}

// line is one line of a note.
type line struct {
	label string // such as "why: ", or ""
	text  string // if empty, the line is omitted
	ours  bool   // the text does not come from a user or host, so it is not quoted
}

// markup escapes each part of a note for one service, so that the service displays it literally.
type markup struct {
	words func(string) string // escapes our own text, which may contain names
	quote func(string) string // escapes and quotes text from users and hosts
	link  func(string) string
}

func same(s string) string { return s }

// plain is the markup for services that show text as it is.
var plain = markup{same, func(s string) string { return "> " + s }, same}

// Maximum line lengths, in bytes.
const (
	longestLine   = 900 // below the limit of 998 bytes for a line of mail
	longestListed = 160 // for quoted text in a digest
)

func printable(s string, most int) string { return text.Shorten(text.Printable(s), most) }

// entryInCommand is used to restore the @ in a suggested command such as "pim-ssh show e-7@db1". Our escaping
// (noMention) replaces that @ with a look-alike, so the command would fail when pasted. Restoring it is safe, because
// an @ inside a break-glass session ID cannot mention anyone.
var entryInCommand = regexp.MustCompile(`^(pim-ssh \w+ e-\d+)＠`)

// write formats one notification, or a digest of several, as a title and a body. The "most" argument is the maximum
// length of each line in bytes, before escaping.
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
