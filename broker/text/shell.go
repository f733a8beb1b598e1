package text

import "strings"

// ShellWord returns an account or ACCOUNT@HOST as a hint prints it: in double quotes if a shell would change it.
func ShellWord(login string) string {
	if strings.ContainsAny(login, `\'`) {
		return `"` + login + `"`
	}
	return login
}
