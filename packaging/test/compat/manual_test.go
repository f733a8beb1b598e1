//go:build root && slow

package compat

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// shownCall matches a command in an example, a synopsis, a heading or a sentence, with its continuation lines.
	shownCall = regexp.MustCompile("\\b(pim-ssh|pim-brokerd|pim-hostd)((?: [a-z][a-z-]*)*)((?:\\\\\n|\n +\\[|[^`\n])*)")
	shownFlag = regexp.MustCompile("[ \\[`|](--[a-z][a-z-]*|-[a-zA-Z]\\b)")
	heading   = regexp.MustCompile(`(?m)^##?#? `)
)

// The released programs tell which of the words in the manual are commands and flags.
func TestEveryCommandAndFlagInThePreviousManualIsStillKnown(t *testing.T) {
	t.Parallel()
	old := helpReader{newUser(t, t.TempDir()), previous.build(t), map[string]string{}}
	today := helpReader{old.user, currentBuild(t), map[string]string{}}
	commands := map[string][]string{}
	for call, flags := range callsInManual(t, previous) {
		command := old.commandOf(call)
		commands[command] = append(commands[command], flags...)
	}

	checked := 0
	for _, command := range slices.Sorted(maps.Keys(commands)) {
		if today.commandOf(command) != command {
			t.Errorf("%s is no longer a command", command)
			continue
		}
		for _, flag := range slices.Compact(slices.Sorted(slices.Values(commands[command]))) {
			if flag == "--whole" || !old.hasFlag(command, flag) {
				continue
			}
			checked++
			if !today.hasFlag(command, flag) {
				t.Errorf("%s no longer has %s", command, flag)
			}
		}
	}
	t.Logf("checked %d commands with %d flags", len(commands), checked)
	if len(commands) < 100 || checked < 300 {
		t.Error("too few commands or flags were found in the manual")
	}
}

// callsInManual returns each program name in a release's guides and reference with the words that follow it, and the flags
// that are shown with them. It leaves out the table of older spellings, and the steps for upgrading older releases.
func callsInManual(t *testing.T, r release) map[string][]string {
	t.Helper()
	text, err := git("grep", "-h", "", r.commit, "--", "README.md", "packaging/ansible/README.md", "packaging/doc/*.md",
		":!packaging/doc/dev", ":!packaging/doc/operate/upgrading.md")
	must(t, err)
	calls := map[string][]string{}
	for _, section := range heading.Split(string(text), -1) {
		if strings.HasPrefix(section, "Older spellings") {
			continue
		}
		for _, at := range shownCall.FindAllStringSubmatchIndex(section, -1) {
			call := section[at[2]:at[5]]
			arguments := section[at[6]:at[7]]
			if at[0] == 0 { // the command's section in the reference
				arguments = section
			}
			flags := calls[call]
			for _, flag := range shownFlag.FindAllStringSubmatch(arguments, -1) {
				flags = append(flags, flag[1])
			}
			calls[call] = flags
		}
	}
	return calls
}

// helpReader asks a build's programs which commands and flags they know. It runs none of those commands.
type helpReader struct {
	*user
	build build
	helps map[string]string // by command
}

func (h helpReader) help(command string) string {
	if _, asked := h.helps[command]; !asked {
		h.helps[command] = h.ask(command)
	}
	return h.helps[command]
}

// ask runs a command with --help and any further arguments, and returns all its output.
func (h helpReader) ask(command string, more ...string) string {
	words := slices.Concat(strings.Fields(command), []string{"--help"}, more)
	if words[0] == "pim-ssh" {
		out, talk, _ := h.run(h.build, words[1:]...)
		return out + talk
	}
	out, _ := h.build.program(h.t.Context(), words[0], words[1:]...).CombinedOutput() // an error means an unknown command
	return string(out)
}

// commandOf returns the words at the start of a call that name a command.
func (h helpReader) commandOf(call string) string {
	words := strings.Fields(call)
	command := words[0]
	for _, word := range words[1:] {
		help := h.help(command + " " + word)
		if !isHelpFor(help, command+" "+word) {
			break
		}
		command += " " + word
		if words[0] != "pim-ssh" || !strings.Contains(help, "Commands:") { // the next word is an argument
			break
		}
	}
	return command
}

func (h helpReader) hasFlag(command, flag string) bool {
	if !strings.HasPrefix(command, "pim-ssh") { // the other programs ignore all flags beside --help
		return regexp.MustCompile(`[ \[]` + flag + `[^a-z-]`).MatchString(h.help(command))
	}
	isListed := regexp.MustCompile(`(?m)^ +(-\w, )?` + flag + `[ ,]`).MatchString(h.help(command))
	return isListed || !regexp.MustCompile(`unknown (shorthand )?flag`).MatchString(h.ask(command, flag+"=1"))
}
