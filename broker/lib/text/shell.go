package text

import "strings"

// ShellLine returns a command line that a POSIX shell splits into these words. Signed messages and recordings contain
// such lines, so the format must not change.
func ShellLine(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = word
		if !plainWord(word) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// ShellWord quotes a word of a suggested command, if a shell would alter it. It prefers double quotes, which also work
// on Windows. It adds no backslash, because messages show each one doubled.
func ShellWord(word string) string {
	switch {
	case strings.ContainsAny(word, "\"$`!\n") || strings.Contains(word+`\`, `\\`):
		return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
	case strings.ContainsAny(word, " \t\\'*?[]{}()<>|&;#~"):
		return `"` + word + `"`
	}
	return word
}
