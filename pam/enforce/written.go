package enforce

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
)

// RunEnforce is the next step for findings that enforce repairs.
const RunEnforce = "pim-hostd enforce"

// Changes lists for people what a first enforcement changes.
func (p Plan) Changes() []string {
	files := []string{sshdDropIn, caFile, sudoersDropIn, "PAM's stacks in /etc/pam.d", strings.Join(denyFiles, " and "),
		"user managers of accounts that only a grant opens (masked)"}
	for _, file := range []string{needrestartDropIn, penaltiesDropIn} {
		if _, err := os.Lstat(file); err == nil {
			files = append(files, file)
		}
	}
	if p.Breakglass != nil {
		files = append(files, "an account breakglass", custodianKeys, breakglassUnit)
	}
	return files
}

// verifyWritten checks the files that enforce wrote.
func (p Plan) verifyWritten() []*Problem {
	var found []*Problem
	for _, file := range []struct{ path, content string }{{sshdDropIn, p.SSHD()}, {caFile, p.CAFile()},
		{sudoersDropIn, p.Sudoers()}} {
		text, err := os.ReadFile(file.path)
		if err != nil {
			found = append(found, finding("file_gone", file.path, err.Error(), RunEnforce))
		} else if string(text) != file.content {
			found = append(found, finding("file_changed", file.path, file.path+" differs from what the policy needs",
				RunEnforce))
		}
	}
	shut := filepath.Join(enforcingDir, consoleRefused)
	if _, err := os.Lstat(shut); (err == nil) != (p.Console == policy.ConsoleRefuses) {
		found = append(found, finding("console_mode", shut,
			"this machine's own console does not treat root as the policy says", RunEnforce))
	}
	for _, a := range p.moduleNames() {
		path := filepath.Join(enforcingDir, string(a))
		if _, err := os.Lstat(path); err != nil && a != consoleRefused {
			found = append(found, finding("account_not_governed", string(a), "the PAM module lets "+string(a)+" pass: "+
				err.Error(), RunEnforce))
		}
	}
	return append(found, verifyOwnStacks()...)
}

// verifyOwnStacks checks for our line before each pam_systemd that a service calls itself.
func verifyOwnStacks() []*Problem {
	files, err := ownStacks()
	if err != nil {
		return unread("/etc/pam.d", err)
	}
	var found []*Problem
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			found = append(found, unread(path, err)...)
			continue
		}
		lines := slices.Collect(strings.Lines(string(text)))
		for i, line := range lines {
			if callsSystemd(line) && (i == 0 || lines[i-1] != insideLine) {
				found = append(found, finding("pam_moves_sessions", path, path+
					" calls pam_systemd with no pam_pim.so inside directly before: it would move a session out of its grant's unit", RunEnforce))
			}
		}
	}
	return found
}
