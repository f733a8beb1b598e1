package enforce

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/pam/plan"
)

// ownStacks returns the PAM files that may call pam_systemd themselves. It leaves out the generated ones and that
// of the user manager.
func (h Host) ownStacks() ([]string, error) {
	files, err := filepath.Glob(plan.PAMDir + "/*")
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
func (h Host) addInsideLines() error {
	return h.rewriteStacks(func(lines []string) []string {
		var out []string
		for i, line := range lines {
			if plan.CallsSystemd(line) && (i == 0 || lines[i-1] != plan.InsideLine) {
				out = append(out, plan.InsideLine)
			}
			out = append(out, line)
		}
		return out
	})
}

// removeOurLines removes exactly our lines.
func (h Host) removeOurLines() error {
	return h.rewriteStacks(func(lines []string) []string {
		return slices.DeleteFunc(lines, func(line string) bool { return line == plan.InsideLine || isCustodianLine(line) })
	})
}

func (h Host) rewriteStacks(edit func([]string) []string) error {
	files, err := h.ownStacks()
	if err != nil {
		return err
	}
	for _, path := range files {
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		after := strings.Join(edit(slices.Collect(strings.Lines(string(text)))), "")
		if err := writeKeepingOwner(path, after); err != nil {
			return err
		}
	}
	return nil
}
