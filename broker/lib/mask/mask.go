// Package mask hides secrets in command lines, because nothing can be deleted from the audit log.
//
// A mask could also hide what somebody did. So it covers only one word, which has no slash and nothing that makes a
// shell run a command.
package mask

import (
	"regexp"
	"strings"

	"pim-ssh/broker/lib/text"
)

// Mark is what replaces a secret.
const Mark = "[masked]"

// The patterns allow backslashes before punctuation, because sudo -i escapes it.
const (
	plain  = `[\pL\pN]|\\*[-!#%*+,.:=?@^_~]`
	quotes = `(?:\\*["'])*`
	// word also matches slashes, so that a path is left whole.
	word = `(?:` + plain + `|\\*/)`
)

// In each pattern, the group is the secret.
var (
	assigned = text.LazyRegexp(`(?i)(?:passw(?:or)?d|passphrase|(?:\b|_|ssh)pass|_pwd|secret|token|` +
		`(?:api|access|secret|private)[-_]?key)\\*=` + quotes + `(` + word + `+)`)
	// Few names count here, because options such as --no-password take no value.
	nextWord    = text.LazyRegexp(`(?i)(?:--password|--passphrase|--token|--api-key|bearer)\\* +` + quotes + `([\pL\pN]` + word + `*)`)
	inURL       = text.LazyRegexp(`:\\*/\\*/[^\s/:"']*:((?:` + plain + `)+)\\*@`)
	mysqlOption = text.LazyRegexp(`\s` + quotes + `-p` + quotes + `(` + word + `+)`)
)

// mysqlCommand matches a client of MySQL or MariaDB with its arguments. The first alternative skips an account or a file
// of that name.
var mysqlCommand = text.LazyRegexp(`\s--?(?:u|user|group|name) +\S+|` +
	`(?:^|[\s"'(;&|]|bin\\*/)(?:mysql|mariadb)[a-z-]*\s(?:"[^"]*"|'[^']*'|[^;&|])*`)

// Secrets returns a command line with Mark instead of each value that looks like a secret. The line may be quoted for a
// shell or by text.CommandLine. The result can be longer than the line.
func Secrets(line string) string {
	line = mysqlCommand().ReplaceAllStringFunc(line, func(command string) string { return hide(mysqlOption(), command) })
	return hide(nextWord(), hide(assigned(), hide(inURL(), line)))
}

func hide(pattern *regexp.Regexp, line string) string {
	var b strings.Builder
	copied := 0
	for _, match := range pattern.FindAllStringSubmatchIndex(line, -1) {
		if start, end := match[2], match[3]; !strings.Contains(line[start:end], "/") {
			b.WriteString(line[copied:start] + Mark)
			copied = end
		}
	}
	return b.String() + line[copied:]
}
