package configfiles

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/text"
)

// The functions in this file edit PAM files that we do not own, without changing the meaning of the other lines. A jump
// such as [success=2] counts lines, so it is adjusted when we add or remove a line that it skips.

// modulePhases are the phases in which a shared stack calls our module.
var modulePhases = []string{"account", "session"}

func moduleLine(phase string) string { return phase + "\trequired\tpam_pim.so\n" }

// WithModuleLines edits a shared stack so that its account and session phases call our module first. If the inside
// argument is true, it also adds InsideLine before each pam_systemd line.
func WithModuleLines(text string, inside bool) string {
	s := parsePAMFile(WithoutModuleLines(text))
	for _, phase := range modulePhases {
		if slices.ContainsFunc(s, func(line pamLine) bool { return line.phase() == phase }) {
			s = s.insert(s.startOf(phase), moduleLine(phase))
		}
	}
	if inside {
		return WithInsideLines(s.String())
	}
	return s.String()
}

// WithoutModuleLines undoes WithModuleLines. It also removes these lines if the system's tool wrote them.
func WithoutModuleLines(text string) string {
	return WithoutLines(text, moduleLine("account"), moduleLine("session"), InsideLine)
}

// WithInsideLines returns a PAM file with InsideLine before each pam_systemd.
func WithInsideLines(text string) string {
	s := parsePAMFile(text)
	for i := 0; i < len(s); i++ {
		if CallsSystemd(s[i].rule()) && (i == 0 || !s[i-1].is(InsideLine)) {
			s = s.insert(i, InsideLine)
		}
	}
	return s.String()
}

// JumpsToSystemd returns the lines of a PAM file whose jump, such as [success=1], lands directly on pam_systemd. Such a
// jump would skip the line that we put just before pam_systemd (InsideLine).
func JumpsToSystemd(text string) (rules []string) {
	session := slices.DeleteFunc(parsePAMFile(text), func(line pamLine) bool {
		return line.phase() != "session" && !line.includes("session")
	})
	for i, line := range session {
		jumps := jumpPattern.FindAllString(controlPattern.FindString(line.rule()), -1)
		for skipped, target := range session[i+1:] {
			if target.includes("session") {
				break
			}
			if CallsSystemd(target.rule()) && slices.Contains(jumps, "="+strconv.Itoa(skipped)) {
				rules = append(rules, line.rule())
			}
		}
	}
	return rules
}

// WithNoPasswordLine returns a PAM file whose auth phase, if it has one, begins with NoPasswordLine.
func WithNoPasswordLine(text string) string {
	s := parsePAMFile(text)
	first := slices.IndexFunc(s, func(line pamLine) bool { return line.phase() == "auth" || line.includes("auth") })
	if first < 0 || s[first].is(NoPasswordLine) {
		return text
	}
	s = parsePAMFile(WithoutLines(text, NoPasswordLine))
	return s.insert(s.startOf("auth"), NoPasswordLine).String()
}

// WithRunuserLine returns a PAM file whose session phase, if it has one, contains RunuserLine.
func WithRunuserLine(text string) string {
	s := parsePAMFile(text)
	hasPhase := slices.ContainsFunc(s, func(line pamLine) bool { return line.phase() == "session" })
	if !hasPhase || slices.ContainsFunc(s, func(line pamLine) bool { return line.is(RunuserLine) }) {
		return text
	}
	return s.insert(s.startOf("session"), RunuserLine).String()
}

// WithoutLines returns a PAM file without these lines of ours, however they are spaced.
func WithoutLines(text string, ours ...string) string {
	s := parsePAMFile(text)
	for i := len(s) - 1; i >= 0; i-- {
		if slices.ContainsFunc(ours, s[i].is) {
			s.recount(i, s[i].phase(), -1)
			s = slices.Delete(s, i, i+1)
		}
	}
	return s.String()
}

// CallsModule reports whether a shared PAM file, such as common-session, calls our module correctly. Its account and
// session phases, where present, must each call the module exactly once, and no earlier line may be able to skip that
// call. If the inside argument is true, each pam_systemd line must also be preceded by InsideLine.
func (p PAM) CallsModule(text string, inside bool) bool {
	s := parsePAMFile(text)
	for _, phase := range modulePhases {
		var rules []string
		for _, line := range s {
			if line.phase() == phase || (line.phase() == "@include" && len(rules) > 0) {
				rules = append(rules, line.rule())
			}
		}

		ours := pamLine(moduleLine(phase)).rule()
		at := slices.Index(rules, ours)
		if len(rules) > 0 && (at < 0 || slices.Contains(rules[at+1:], ours) || !p.mayPrecedeModule(rules[:at], phase)) {
			return false
		}
	}
	return !inside || WithInsideLines(text) == text
}

func (p PAM) mayPrecedeModule(rules []string, phase string) bool {
	if phase == "account" {
		return len(rules) == 0
	}
	if n := len(p.SessionStart); len(rules) >= n && slices.Equal(rules[:n], p.SessionStart) {
		rules = rules[n:]
	}
	return !slices.ContainsFunc(rules, func(rule string) bool { return MayEnd(rule, phase) || CallsSystemd(rule) })
}

// MayEnd reports whether a PAM rule can skip the later lines of its phase and still let the user in, as "sufficient"
// does. The words of text must be separated by single spaces.
//
// For a rule that stops only on failure, such as "requisite", the answer depends on the phase. In the account phase it
// is false, because the failure refuses the user. In the session phase it is true, because sshd ignores failures there,
// and sudo ignores one of the error codes.
func MayEnd(text, phase string) bool {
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

// pamLine is a line of a PAM file as it is written, with the lines that a backslash joins to it.
type pamLine string

// rule returns the line without its comment, and with single spaces.
func (l pamLine) rule() string {
	text, _, _ := strings.Cut(strings.ReplaceAll(string(l), "\\\n", " "), "#")
	return strings.Join(strings.Fields(text), " ")
}

func (l pamLine) is(other string) bool { return l.rule() == pamLine(other).rule() }

// phase returns the first word as libpam reads it, or "" for a comment.
func (l pamLine) phase() string {
	first, _, _ := strings.Cut(l.rule(), " ")
	return strings.ToLower(strings.TrimPrefix(first, "-"))
}

// includes reports whether the line is an "@include", or an "include" for the given phase. It is false for "substack":
// a jump such as [success=2] counts each included line, but counts a whole substack as one line.
func (l pamLine) includes(phase string) bool {
	return l.phase() == "@include" || strings.HasPrefix(strings.ToLower(strings.TrimPrefix(l.rule(), "-")), phase+" include ")
}

type pamFile []pamLine

func parsePAMFile(text string) (s pamFile) {
	joins := false
	for line := range strings.Lines(text) {
		if joins {
			s[len(s)-1] += pamLine(line)
		} else {
			s = append(s, pamLine(line))
		}
		joins = strings.HasSuffix(line, "\\\n") && !strings.Contains(line, "#")
	}
	return s
}

func (s pamFile) String() string {
	return text.Join(s, "")
}

// startOf returns the index at which to insert a line so that it is first in a phase. The file must have that phase.
// The index is above any comments that precede the phase. Such a comment may start a block that pam-auth-update
// regenerates, and our line must stay outside it.
func (s pamFile) startOf(phase string) int {
	i := slices.IndexFunc(s, func(line pamLine) bool { return line.phase() == phase || line.includes(phase) })
	for i > 0 && s[i-1][0] == '#' && !strings.HasPrefix(string(s[i-1]), "#%PAM") {
		i--
	}
	return i
}

// insert adds a line at the given index. A PAM jump that targeted the old line at that index now targets the new line.
func (s pamFile) insert(at int, line string) pamFile {
	s.recount(at, pamLine(line).phase(), +1)
	return slices.Insert(s, at, pamLine(line))
}

var (
	controlPattern = regexp.MustCompile(`^(?:\s|\\\n)*\S+(?:\s|\\\n)+\[[^]]*\]`) // a backslash may join lines
	jumpPattern    = regexp.MustCompile(`=[1-9]\d{0,3}\b`)
)

// recount adjusts PAM jumps such as [success=2], so that they keep their targets when one of our lines is inserted or
// removed at index "at". Pass by = +1 for an insertion and -1 for a removal. It changes only jumps that pass over that
// line, and looks back only as far as the previous include.
//
// There is one exception on removal: a jump that lands just after our line is left alone. We never write such a jump.
// So an administrator wrote it without counting our line, and meant to skip the next line.
func (s pamFile) recount(at int, phase string, by int) {
	between := 0
	for i := at - 1; i >= 0 && !s[i].includes(phase); i-- {
		if s[i].phase() != phase {
			continue
		}
		control := controlPattern.FindString(string(s[i]))
		s[i] = pamLine(jumpPattern.ReplaceAllStringFunc(control, func(jump string) string {
			if n, _ := strconv.Atoi(jump[1:]); min(n, n+by) > between { // cannot fail: jumpPattern matches only digits after the "="
				return "=" + strconv.Itoa(n+by)
			}
			return jump
		})) + s[i][len(control):]
		between++
	}
}
