package enforce

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/pam/system/sshd"
)

// decisiveKeys matches the service settings that affect whether the break-glass unit starts, holds its session and ends
// it. Other settings are tolerated, because containers and distributions set them in drop-ins for all services.
var decisiveKeys = regexp.MustCompile(`^(Exec|Kill|Send|Runtime(Max|Randomized)|Condition|Assert|Root)|` +
	`^(Type|User|DynamicUser|Slice|Delegate|DelegateSubgroup|Restart|RemainAfterExit|ExitType|FinalKillSignal|TimeoutSec|` +
	`TimeoutStopSec|TimeoutAbortSec|OOMPolicy|DefaultDependencies|IgnoreOnIsolate|RefuseManualSt(art|op)|` +
	`Requires|Requisite|BindsTo|PartOf|Conflicts|After)$`)

// overrulingLines finds the lines in systemd drop-in files that change an essential setting (decisiveKeys) of the
// break-glass unit. "unit" is the text of our unit file. Each result has the form "FILE: LINE".
func overrulingLines(unit string, dropIns []string) []string {
	ours := strings.Split(unit, "\n")
	var found []string
	for _, file := range dropIns {
		text, err := os.ReadFile(file)
		if err != nil {
			found = append(found, err.Error())
		}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(line, "=")
			key = strings.TrimSpace(key)
			value = strings.TrimSpace(value)
			if decisiveKeys.MatchString(key) && !slices.Contains(ours, key+"="+value) {
				found = append(found, file+": "+key+"="+value)
			}
		}
	}
	return found
}

// sessionDropIns returns the drop-ins that systemd would apply to the break-glass unit. If several files have the same
// name, the first wins.
func sessionDropIns(dirs []string) []string {
	var dropIns []string
	for _, name := range []string{"pim-breakglass@.service", "pim-.service", "service"} {
		for _, dir := range dirs {
			files, _ := sshd.Glob(dir + "/" + name + ".d/*.conf") // the pattern is valid
			for _, file := range files {
				if !slices.ContainsFunc(dropIns, func(f string) bool { return filepath.Base(f) == filepath.Base(file) }) {
					dropIns = append(dropIns, file)
				}
			}
		}
	}
	return dropIns
}
