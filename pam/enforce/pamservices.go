package enforce

import (
	"os"
	"slices"
	"strings"
)

// pamService is a PAM service that can open a grant-only account, with the phases that must call our module: account
// refuses, session moves the process into its grant's unit.
type pamService struct {
	service string
	phases  []string
}

var pamServices = []pamService{
	{"sshd", []string{"account", "session"}},
	{"sudo", []string{"account", "session"}},
	{"sudo-i", []string{"account", "session"}},
	{"su", []string{"account"}},
	{"su-l", []string{"account"}},
	{"login", []string{"account"}},
	{"polkit-1", []string{"account", "session"}},
	{"cron", []string{"account"}},
	{"atd", []string{"account"}},
	{"systemd-user", []string{"account"}}, // its processes would keep a group of a grant after the window
	{"doas", []string{"account"}},
}

// pamLine is one line of a stack with its file.
type pamLine struct{ file, text string }

// debianSessionStart are the first lines of Debian's session stacks. They jump over pam_deny, whose refusal sudo and
// sshd partly ignore in this phase.
var debianSessionStart = []string{"session [default=1] pam_permit.so", "session requisite pam_deny.so",
	"session required pam_permit.so"}

// verifyServices checks for each service that its own file and the included ones call our module.
func verifyServices() []*Problem {
	var found []*Problem
	for _, d := range pamServices {
		for _, phase := range d.phases {
			lines, err := readPhase(d.service, phase, 0)
			if err != nil {
				found = append(found, unread("/etc/pam.d/"+d.service, err)...)
			} else if p := verifyPhase(d.service, phase, lines); p != nil {
				found = append(found, p)
			}
		}
	}
	return found
}

// verifyPhase checks that no line before ours can end the phase or jump over us. It returns nil if all is well.
func verifyPhase(service, phase string, lines []pamLine) *Problem {
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		if line.text == phase+" required pam_pim.so" {
			return nil
		}
		if isDebianSessionStart(lines[i:]) {
			i += len(debianSessionStart) - 1
			continue
		}
		if line.text == phase+" "+custodianControl {
			continue // it ends the phase only for custodians
		}
		if mayEnd(line.text, phase) {
			return findingAbout(service, "pam_ends_before_ours", line.file,
				line.file+": \""+line.text+"\" may end "+service+"'s "+phase+" phase before pam_pim.so is asked",
				"move it in "+line.file+" behind the line that includes common-"+phase)
		}
	}
	file := "/etc/pam.d/" + service
	return findingAbout(service, "pam_not_called", file, file+" does not call pam_pim.so in its "+phase+" phase",
		"put this line back into "+file+": @include common-"+phase)
}

func isDebianSessionStart(lines []pamLine) bool {
	return len(lines) >= len(debianSessionStart) &&
		slices.EqualFunc(lines[:len(debianSessionStart)], debianSessionStart, func(l pamLine, text string) bool {
			return l.text == text
		})
}

// mayEnd reports whether a line can keep later lines from running. An account phase that ends with a failure refuses.
// But sshd ignores a failed session phase, and sudo ignores one of the codes.
func mayEnd(text, phase string) bool {
	_, control, _ := strings.Cut(text, " ")
	if values, bracketed := strings.CutPrefix(control, "["); bracketed {
		values, _, _ = strings.Cut(values, "]")
		return slices.ContainsFunc(strings.Fields(values), func(pair string) bool {
			_, action, _ := strings.Cut(pair, "=")
			return !slices.Contains([]string{"ok", "ignore", "bad", "reset"}, action) &&
				(action != "die" || phase == "session")
		})
	}
	control, _, _ = strings.Cut(control, " ")
	return control != "required" && control != "optional" && (control != "requisite" || phase == "session")
}

// readPhase returns one phase of a service as PAM reads it. A service without a file uses `other`.
func readPhase(service, phase string, depth int) ([]pamLine, error) {
	if depth > maxIncludes {
		return nil, problem("/etc/pam.d/"+service+": included too deep",
			"look for files in /etc/pam.d that include each other")
	}
	file, lines, err := pamFile(service)
	if err != nil {
		return nil, err
	}
	var out []pamLine
	for _, text := range lines {
		words := strings.Fields(strings.TrimPrefix(text, "-"))
		included := ""
		switch {
		case words[0] == "@include" && len(words) > 1:
			included = words[1]
		case words[0] != phase || len(words) < 3:
			continue
		case words[1] == "include" || words[1] == "substack":
			included = words[2]
		default:
			out = append(out, pamLine{file, strings.Join(words, " ")})
			continue
		}
		inner, err := readPhase(included, phase, depth+1)
		if err != nil {
			return nil, err
		}
		out = append(out, inner...)
	}
	return out, nil
}

// AccountPhase returns the lines of a service's account phase, with those of the files that it includes.
func AccountPhase(service string) ([]string, error) {
	lines, err := readPhase(service, "account", 0)
	var texts []string
	for _, line := range lines {
		texts = append(texts, line.text)
	}
	return texts, err
}

// pamFile finds the file of a service as libpam does.
func pamFile(service string) (file string, lines []string, err error) {
	for _, file = range []string{"/etc/pam.d/" + service, "/usr/lib/pam.d/" + service, "/etc/pam.d/other"} {
		lines, err = readStack(file)
		if !os.IsNotExist(err) {
			return file, lines, err
		}
	}
	return file, nil, err
}
