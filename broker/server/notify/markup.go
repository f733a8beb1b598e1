package notify

import (
	"html"
	"regexp"
	"strings"
)

// These variables help to make untrusted text harmless in chat messages, by replacing special characters with
// look-alikes. Putting the text in backticks is not enough, because some chat services interpret tags, links and
// @-mentions even there.
var (
	inert   = strings.NewReplacer("`", "'", "<", "‹", ">", "›", "@", "＠", "](", "] (")
	mention = regexp.MustCompile(`@(\pL)`)
)

// noMention neutralises @-mentions. Even our own text needs this, because an SSO user's name could be x@channel@corp.
func noMention(s string) string { return mention.ReplaceAllString(s, "＠$1") }

// markdown is the markup for chat services that support Markdown. It puts untrusted text in backticks. A space is added
// before the closing backtick, so that a backslash at the end of the text cannot escape it.
var markdown = markup{noMention, func(s string) string { return "`" + inert.Replace(s) + " `" }, same}

// tagged is the markup for chat services that accept HTML.
var tagged = markup{
	words: func(s string) string { return html.EscapeString(noMention(s)) },
	quote: func(s string) string { return "<code>" + html.EscapeString(noMention(s)) + "</code>" },
	link:  html.EscapeString,
}

// unlinked is the markup for apps that show plain text, but turn every URL into a link.
var unlinked = markup{same, func(s string) string { return "> " + strings.ReplaceAll(s, "://", "[://]") }, same}

const shortestLine = 32 // bytes

// fit renders as many leading messages as fit the byte limit after escaping. If even the first message does not fit, it
// is truncated.
func (k markup) fit(batch []message, heading string, limit int) post {
	p := post{notes: notesOf(batch)}
	for most := longestLine; ; {
		p.title, p.body = k.write(p.notes, most)
		p.title = heading + p.title
		if len(p.text()) <= limit || most < shortestLine {
			break
		} else if len(p.notes) > 1 {
			p.notes = p.notes[:len(p.notes)-1]
		} else {
			most = most * 3 / 4
		}
	}

	p.key = "pim-ssh-" + batch[0].deployment + "-" + batch[0].ID
	if len(p.notes) > 1 {
		p.key += "_" + batch[len(p.notes)-1].ID
	}
	return p
}
