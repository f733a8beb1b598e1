package enforce

import (
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
)

// ownStacks returns the PAM files that may call pam_systemd directly. It omits generated files and systemd-user.
func (h Host) ownStacks() []string {
	files, _ := filepath.Glob(configfiles.PAMDir + "/*") // the pattern is valid
	return slices.DeleteFunc(files, func(path string) bool {
		name := filepath.Base(path)
		generated := slices.ContainsFunc(h.Platform.PAM.Generated, func(pattern string) bool {
			matches, _ := filepath.Match(pattern, name) // the patterns are valid
			return matches
		})
		return generated || name == "systemd-user" || strings.Contains(name, ".")
	})
}

// addInsideLines inserts our "pam_pim.so inside" line before every pam_systemd line in the PAM files that are not
// generated.
func (h Host) addInsideLines() error { return editStacks(h.ownStacks(), configfiles.WithInsideLines) }

// removeOurLines removes the PAM lines that we added, and reverts our change to user_readenv.
func (h Host) removeOurLines() error {
	return editStacks(h.ownStacks(), func(text string) string {
		return configfiles.WithoutLines(withUserReadenv(text), configfiles.InsideLine, configfiles.NoPasswordLine, configfiles.CustodianLine("account"),
			configfiles.CustodianLine("session"), configfiles.RunuserLine)
	})
}
