package policyedit

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// readsAsTyped matches values that can be written to YAML exactly as the user typed them. These are values without # or
// a comma, and values that are already in quotes or brackets. Any other value needs quoting, because # can start a
// comment and a comma can end the value.
var readsAsTyped = text.LazyRegexp(`^[^#,]*$|^ *["'[{].*["'\]}] *$`)

// CheckSettings refuses arguments that are not KEY=VALUE.
func CheckSettings(settings []string, hint string) error {
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		if slices.Contains(strings.Split(key, "."), "") || strings.TrimSpace(value) == "" || strings.ContainsAny(setting, "\r\n") {
			return cli.Usage(hint, "%.60q is not KEY=VALUE on one line", setting)
		}
	}
	return nil
}

// ApplySettings applies KEY=VALUE arguments to the policy. The "below" arguments name a YAML section that the keys are
// relative to. For example, with "issuers" and "corp", the key url means issuers.corp.url.
func ApplySettings(e *policyfile.Editor, settings []string, below ...string) {
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		if !readsAsTyped().MatchString(value) {
			value = policyfile.Word(value)
		}
		e.Set(value, slices.Concat(below, strings.Split(key, "."))...)
	}
}
