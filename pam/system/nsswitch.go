package system

import (
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
)

// SwitchLine is a line of nsswitch.conf.
type SwitchLine struct {
	Database string
	Sources  []Source
}

// Source is a source of names, such as files or sss.
type Source struct {
	Name    string
	Actions string // the bracketed actions after the name, with a leading space; may be empty
}

var switchWord = regexp.MustCompile(`\[[^]]*\]?|[^\s[]+`)

// ParseSwitch returns the lines of an nsswitch.conf that name a database, without their comments.
func ParseSwitch(text string) (lines []SwitchLine) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		database, sources, found := strings.Cut(line, ":")
		if !found {
			continue
		}

		l := SwitchLine{Database: strings.TrimSpace(database)}
		for _, word := range switchWord.FindAllString(strings.TrimSpace(sources), -1) {
			if word[0] != '[' {
				l.Sources = append(l.Sources, Source{Name: word})
			} else if len(l.Sources) > 0 {
				l.Sources[len(l.Sources)-1].Actions += " " + word
			}
		}
		lines = append(lines, l)
	}
	return lines
}

// Index returns the position of a source, or -1.
func (l SwitchLine) Index(name string) int {
	return slices.IndexFunc(l.Sources, func(s Source) bool { return s.Name == name })
}

// WithLast returns the line with the named source moved or added to its end. We use it to suggest a corrected
// nsswitch.conf line that keeps all of the administrator's other sources, such as sss.
func (l SwitchLine) WithLast(name string) SwitchLine {
	others := lists.Drop(l.Sources, func(s Source) bool { return s.Name == name })
	return SwitchLine{l.Database, append(others, Source{Name: name})}
}

// WithSystemd returns a copy of the nsswitch.conf line in which the source "systemd" is present and comes after
// "files". Grants that give Unix groups work only with that order.
func (l SwitchLine) WithSystemd() SwitchLine {
	if l.Index("files") < 0 {
		l = l.WithLast("files")
	}
	if l.Index("systemd") < l.Index("files") {
		l = l.WithLast("systemd")
	}
	return l
}

// String returns the line as nsswitch.conf has it.
func (l SwitchLine) String() string {
	text := l.Database + ":"
	for _, s := range l.Sources {
		text += " " + s.Name + s.Actions
	}
	return text
}
