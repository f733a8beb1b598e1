package notify

import (
	"html"
	"regexp"
	"strings"
)

// Chats differ in what they obey inside code, so tags, links and mentions are broken too.
var (
	inert   = strings.NewReplacer("`", "'", "<", "‹", ">", "›", "@", "＠", "](", "] (")
	mention = regexp.MustCompile(`@(\pL)`)
)

// noMention breaks mentions in our own words: a name from a directory may be x@channel@corp.
func noMention(s string) string { return mention.ReplaceAllString(s, "＠$1") }

// markdown is for chats that know code spans. The blank keeps a backslash from the closing mark.
var markdown = markup{noMention, func(s string) string { return "`" + inert.Replace(s) + " `" }, same}

// tagged is for chats that take HTML.
var tagged = markup{
	words: func(s string) string { return html.EscapeString(noMention(s)) },
	quote: func(s string) string { return "<code>" + html.EscapeString(noMention(s)) + "</code>" },
	link:  html.EscapeString,
}

// unlinked is for apps that obey no markup, but make a link of every URL.
var unlinked = markup{same, func(s string) string { return "> " + strings.ReplaceAll(s, "://", "[://]") }, same}

const shortestLine = 32 // bytes

// fit writes the first messages, as many as fit into limit bytes after escaping. If the first does not, it is cut.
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
