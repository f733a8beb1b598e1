package term

import (
	"math"
	"strings"

	pretty "github.com/jedib0t/go-pretty/v6/text"

	"pim-ssh/broker/text"
)

const (
	// continuation indents the wrapped lines of a message. It is deeper than a hint's indent, so that wrapped text from
	// another user cannot look like a hint.
	continuation = "    "
	// glue marks a space that must not become a line break. Escaped text never contains it.
	glue = "\x00"
)

// copyable matches text that should not be wrapped, because users may copy it. Mainly that is a whole command, up to
// the next comma, semicolon or full stop. The command must start the line or follow ": ", "run " or "then "; the first
// group captures that prefix. It also matches a command name such as "pim-ssh host add" anywhere, and the start of a
// public key.
var copyable = text.LazyRegexp(`(^ *|: |\brun |\bthen )([A-Z_]+=\S+ )*` +
	`(pim-\w+|ssh|ssh-\w+|sudo|systemctl|journalctl|chmod|chown|eval|export|gpasswd|grep|mkdir|mount|mv|rm|sed|visudo) ` +
	`("[^"]*"|'[^']*'|; (pim-|systemctl)|[,;.]\S|[^,;.])*` +
	`|pim-(ssh|hostd|brokerd)( [a-z-]+){1,2}|\S+ AAAA`)

// announcesCommand matches a format that contains a command or a hint, or that ends like "next: %s".
var announcesCommand = text.LazyRegexp(`pim-|try: |\b(next|run|with|it|keys|policy|block|more|time|that): %s$`)

// Wrap breaks escaped text between words to fit a width. A width of 0 turns wrapping off. Continuation lines get the
// first line's indentation plus the indent argument. Commands and long words are never broken, so that they can be
// copied.
func Wrap(safe string, columns int, indent string) string {
	if columns == 0 {
		return safe
	}

	wrapLine := func(line string, columns int) (rows []string) {
		sentence := strings.TrimLeft(line, " ")
		row := strings.TrimSuffix(line, sentence)
		margin := row + indent
		for i, word := range strings.SplitAfter(glueCommands(sentence, columns-len(margin)), " ") {
			overflows := width(pretty.StripEscape(row+strings.TrimSpace(word))) > columns
			if overflows && i > 1 && word != "" { // a label such as "try:" never stands alone
				rows = append(rows, row)
				row = margin
			}
			row += word
		}
		return append(rows, row)
	}

	var rows []string
	for line := range strings.SplitSeq(safe, "\n") {
		rows = append(rows, wrapSudo(line, columns, wrapLine)...)
	}
	for i := range len(rows) - 1 {
		rows[i] = strings.TrimRight(rows[i], " ")
	}
	return strings.ReplaceAll(strings.Join(rows, "\n"), glue, " ")
}

// wrapMessage wraps a formatted message. It leaves a command that is too long unbroken only if our own format string
// shows that the message has a command. Otherwise another user could avoid wrapping by making their text look like a
// command. The overflow would then start a row without indentation, and could pass for our output.
func wrapMessage(format, line string, columns int) string {
	if columns > 0 && announcesCommand().MatchString(format) && !strings.Contains(format, "%q") {
		line = glueCommands(line, math.MaxInt)
	}
	return Wrap(line, columns, continuation)
}

// glueCommands protects the commands in a line from being wrapped, by replacing their spaces with the glue character.
// It skips a command that is too wide for the terminal, unless that command starts the line.
func glueCommands(line string, columns int) string {
	for _, match := range copyable().FindAllStringSubmatchIndex(line, -1) {
		start := max(match[0], match[3])
		command := line[start:match[1]]
		if start == 0 || width(command) < columns {
			line = line[:start] + strings.ReplaceAll(command, " ", glue) + line[match[1]:]
		}
	}
	return line
}
