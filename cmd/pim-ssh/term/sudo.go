package term

import (
	"strings"

	"pim-ssh/broker/lib/text"
)

// sudoCommand matches "sudo" or "runs as", followed later by the start of a command's path.
var sudoCommand = text.LazyRegexp(`\b(sudo|runs as)\b.*[ .]/`)

// wrapSudo splits a line into rows with the wrap function. If it splits a sudo command just before a path argument, it
// ends the previous row with mark, a backslash as in a shell. Otherwise the path would look like a second command.
func wrapSudo(line string, columns int, mark string, wrap func(string, int) []string) []string {
	rows := wrap(line, columns)
	if len(rows) < 2 || !sudoCommand().MatchString(line) {
		return rows
	}
	rows = wrap(line, columns-len(` \`))
	above := ""
	for i, row := range rows {
		if strings.HasPrefix(strings.TrimSpace(row), "/") && sudoCommand().MatchString(above) {
			rows[i-1] += mark
		}
		above += row + " "
	}
	return rows
}
