package term

import (
	"math"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
)

const (
	// continuation indents the wrapped lines of a message. It is deeper than a hint's indent, so that wrapped text from
	// another user cannot look like a hint.
	continuation = "    "
	// glue marks a space that must not become a line break. Escaped text never contains it.
	glue = "\u00a0"
)

// copyable matches text that must not be wrapped, because users may copy it.
//
// Its first three lines match a whole command, up to the next comma, semicolon or full stop. The command must be at the
// start of the text, or follow ": ", "run " or "then ". Group 1 captures that prefix.
//
// Its last line matches two things anywhere in the text: a command name such as "pim-ssh host add", and the start of a
// public key.
var copyable = text.LazyRegexp(`(^ *|: |\brun |\bthen )([A-Z_]+=\S+ )*` +
	`(pim-\w+|ssh|ssh-\w+|sudo|systemctl|journalctl|chmod|chown|eval|export|gpasswd|grep|mkdir|mount|mv|rm|sed|visudo) ` +
	`("[^"]*"|'[^']*'|; (pim-|systemctl)|[,;.]\S|[^,;.])*` +
	`|pim-(ssh|hostd|brokerd)( [a-z-]+){1,2}|\S+ AAAA`)

// announcesCommand matches the format string of a message that suggests a command. Such a format contains "pim-" or
// "try: ", or ends in something like "run: %s".
var announcesCommand = text.LazyRegexp(`pim-|try: |\b(next|run|with|it|keys|policy|block|more|time|that): %s$`)

// Wrap word-wraps text that is already escaped, so that it fits the given number of columns. If columns is 0, it does
// nothing. Each added line is indented like the first, plus the string in indent.
//
// So that users can copy them, long words are never broken, and commands are kept whole where glueCommands allows.
func Wrap(safe string, columns int, indent string) string {
	if columns == 0 {
		return safe
	}

	wrapLine := func(line string, columns int) []string {
		sentence := strings.TrimLeft(line, " ")
		own := strings.TrimSuffix(line, sentence)
		// Never break after the first word, which could leave a label such as "try:" alone on its line.
		sentence = strings.Replace(glueCommands(sentence, columns-len(own+indent)), " ", glue, 1)
		return text.Wrap(own+sentence, columns, own+indent, width)
	}
	var rows []string
	for line := range strings.SplitSeq(safe, "\n") {
		rows = append(rows, wrapSudo(line, columns, ` \`, wrapLine)...)
	}
	return strings.ReplaceAll(strings.Join(rows, "\n"), glue, " ")
}

// wrapMessage wraps a line that was produced from the given format string. A command in the line may overflow the
// terminal's width, but only if the format string, which we wrote, shows that the message suggests a command.
//
// Without that condition, another user could make their text look like a command, so that we would not wrap it. The
// terminal would then continue the text on an unindented row, where it could pass for our own output.
func wrapMessage(format, line string, columns int) string {
	if columns > 0 && announcesCommand().MatchString(format) && !strings.Contains(format, "%q") {
		line = glueCommands(line, math.MaxInt)
	}
	return Wrap(line, columns, continuation)
}

// glueCommands protects the commands in a line from being wrapped, by replacing their spaces with the glue character.
// It skips a command that is too wide for the terminal, unless that command starts the line.
func glueCommands(line string, columns int) string {
	// Start at the end, because glue is longer than a space, and so moves what follows it.
	for _, match := range slices.Backward(copyable().FindAllStringSubmatchIndex(line, -1)) {
		start := max(match[0], match[3])
		command := line[start:match[1]]
		if start == 0 || width(command) < columns {
			line = line[:start] + strings.ReplaceAll(command, " ", glue) + line[match[1]:]
		}
	}
	return line
}
