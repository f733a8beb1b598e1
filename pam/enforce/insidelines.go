package enforce

import (
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
)

// ownStacks returns the PAM files that may call pam_systemd themselves. It leaves out the generated ones and that
// of the user manager.
func (h Host) ownStacks() ([]string, error) {
	files, err := filepath.Glob(configfiles.PAMDir + "/*")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(files, func(path string) bool {
		name := filepath.Base(path)
		generated := slices.ContainsFunc(h.Platform.PAM.Generated, func(pattern string) bool {
			matches, _ := filepath.Match(pattern, name) // the patterns are valid
			return matches
		})
		return generated || name == "systemd-user" || strings.Contains(name, ".")
	}), nil
}

// addInsideLines puts our line before every pam_systemd line of these files.
func (h Host) addInsideLines() error { return h.editOwnStacks(configfiles.WithInsideLines) }

// removeOurLines removes exactly our lines, and our change to user_readenv.
func (h Host) removeOurLines() error {
	return h.editOwnStacks(func(text string) string {
		return configfiles.WithoutLines(withUserReadenv(text), configfiles.InsideLine, configfiles.NoPasswordLine, configfiles.CustodianLine("account"),
			configfiles.CustodianLine("session"))
	})
}

func (h Host) editOwnStacks(edit func(text string) string) error {
	files, err := h.ownStacks()
	if err != nil {
		return err
	}
	return editStacks(files, edit)
}
