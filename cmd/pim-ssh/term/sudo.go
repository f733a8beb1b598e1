package term

import (
	"strings"

	"pim-ssh/broker/text"
)

// sudoCommand matches "sudo" or "runs as", followed later by the start of a command's path.
var sudoCommand = text.LazyRegexp(`\b(sudo|runs as)\b.*[ .]/`)

// wrapSudo breaks a line into rows with wrap. If a path in a sudo command starts a row, it would look like a second
// command, so the row above it ends with a backslash, as in a shell.
func wrapSudo(line string, columns int, wrap func(string, int) []string) []string {
	rows := wrap(line, columns)
	if len(rows) < 2 || !sudoCommand().MatchString(line) {
		return rows
	}
	rows = wrap(line, columns-len(` \`))
	above := ""
	for i, row := range rows {
		if strings.HasPrefix(strings.TrimSpace(row), "/") && sudoCommand().MatchString(above) {
			rows[i-1] += `\`
		}
		above += row
	}
	return rows
}
