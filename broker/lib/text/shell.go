package text

import "strings"

// ShellWord formats an account or ACCOUNT@HOST for a suggested command, adding double quotes if a shell would alter it.
func ShellWord(login string) string {
	if strings.ContainsAny(login, `\'`) {
		return `"` + login + `"`
	}
	return login
}
