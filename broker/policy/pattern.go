package policy

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Pattern is a sudo command with wildcards in its arguments: *, ? and sets such as [a-z]. The program's path has no
// wildcards. Patterns are allowed only in the sudo exemptions in a host's settings, and never in a role.
type Pattern string

var wildcard = regexp.MustCompile(`[*?]|\[([a-zA-Z0-9](-[a-zA-Z0-9])?)+\]`)

// ParsePattern parses a sudo command that has wildcards in its arguments. Apart from the wildcards, the rules for exact
// commands apply. For example, "/bin/ls /tmp/*" is valid only if ParseCommand accepts "/bin/ls /tmp/x".
func ParsePattern(text string) (Pattern, error) {
	path, args, _ := strings.Cut(text, " ")
	if err := checkPath(path); err != nil {
		return "", err
	}
	if len(text) > MaxCommand {
		return "", fmt.Errorf("pattern is longer than %d bytes", MaxCommand)
	}
	if !wildcard.MatchString(args) {
		return "", errors.New("a pattern must have *, ? or a set such as [a-z] in its arguments: list an exact " +
			"command under commands instead")
	}
	if _, err := ParseCommand(path + " " + wildcard.ReplaceAllString(args, "x")); err != nil {
		return "", fmt.Errorf("pattern %q, with x for each wildcard: %w", text, err)
	}
	return Pattern(text), nil
}

// Sudoers returns the pattern for a sudoers rule. It is only correct for patterns that ParsePattern accepts.
func (p Pattern) Sudoers() string { return Command(p).Sudoers() }

// OnlyLastStar reports whether the only wildcard is a final "*" argument, which is the only form that sudo-rs supports.
func (p Pattern) OnlyLastStar() bool {
	before, last := strings.CutSuffix(string(p), " *")
	return last && !wildcard.MatchString(before)
}

// Warning describes how the pattern may match more than its author expects, or returns "". For example, one * can match
// several arguments, because sudo joins all arguments with spaces before it compares them with the pattern.
func (p Pattern) Warning() string {
	switch {
	case strings.Contains(string(p), "*"):
		return "* also matches spaces, slashes and .., so it allows extra options and any file"
	case strings.Contains(string(p), "?"):
		return "? also matches a space, a slash or a dot"
	}
	return ""
}
