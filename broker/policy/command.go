package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// Command is a command in a sudo rule. It is either All, or an absolute path and its exact arguments, separated by
// single spaces. A command listed without arguments may only be run without arguments. There are no wildcards,
// variables, quotes or escapes.
type Command string

// All is every command.
const All Command = "ALL"

// IsFullRoot reports whether a sudo rule is for all commands as root. Root can become anyone, so hosts let such a rule
// run commands as any user and group.
func IsFullRoot(rule SudoRule) bool { return rule.As == "root" && slices.Contains(rule.Commands, All) }

// RunsAs reports whether a sudo rule allows its commands as an account.
func RunsAs(rule SudoRule, account statement.Account) bool {
	return rule.As == account || IsFullRoot(rule)
}

// MaxCommand is the longest command in bytes.
const MaxCommand = 512

const (
	letters   = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	pathAlpha = letters + "_.+-"
	argsAlpha = letters + "_.+-/@%:=,"
)

// ParseCommand accepts only commands that mean the same here, in sudoers (after Sudoers has escaped them) and in a
// shell.
func ParseCommand(text string) (Command, error) {
	if text == string(All) {
		return All, nil
	}
	if len(text) > MaxCommand {
		return "", fmt.Errorf("command is longer than %d bytes", MaxCommand)
	}

	words := strings.Split(text, " ")
	if err := checkPath(words[0]); err != nil {
		return "", err
	}
	for _, word := range words[1:] {
		if err := checkArgument(word); err != nil {
			return "", err
		}
	}
	return Command(text), nil
}

// checkPath refuses everything that sudoers does not read as one executable: relative paths, directories, patterns,
// aliases, and sudoedit, which is a keyword in sudoers.
func checkPath(path string) error {
	if !strings.HasPrefix(path, "/") {
		return fmt.Errorf("command must be ALL or start with an absolute path, not %q", path)
	}

	steps := strings.Split(path[1:], "/")
	for _, step := range steps {
		if step == "" || step == "." || step == ".." {
			return fmt.Errorf("path %q must name one file, without empty, . or .. components", path)
		}
		if invalid, found := firstOutside(step, pathAlpha); found {
			return fmt.Errorf("path %q contains %q: only letters, digits and _ . + - are allowed", path, invalid)
		}
	}

	if steps[len(steps)-1] == "sudoedit" {
		return errors.New("sudoedit is not supported: it is a sudoers keyword with its own rules, not a command")
	}
	return nil
}

func checkArgument(word string) error {
	if word == "" {
		return errors.New("arguments must be separated by exactly one space, with no space at the end")
	}
	if invalid, found := firstOutside(word, argsAlpha); found {
		return fmt.Errorf("argument %q contains %q: only letters, digits and _ . + - / @ %% : = , are allowed", word,
			invalid)
	}
	for step := range strings.FieldsFuncSeq(word, isSeparator) {
		if step == ".." {
			return fmt.Errorf("argument %q must not contain .. as a path component", word)
		}
	}
	return nil
}

// isSeparator reports whether a path may begin after this character in an argument, as in -o=../x or host:../x.
func isSeparator(r rune) bool { return strings.ContainsRune("/:=,@", r) }

func firstOutside(word, alphabet string) (rune, bool) {
	for _, r := range word {
		if !strings.ContainsRune(alphabet, r) {
			return r, true
		}
	}
	return 0, false
}

// Sudoers returns the command for a sudoers rule. It escapes every character with a meaning in sudoers, and adds "" to
// a command without arguments, because a bare path in sudoers allows any arguments. It is only correct for commands
// that ParseCommand accepts.
func (c Command) Sudoers() string {
	if c == All {
		return string(All)
	}
	path, args, given := strings.Cut(string(c), " ")
	if !given {
		return path + ` ""`
	}
	escape := strings.NewReplacer(",", `\,`, ":", `\:`, "=", `\=`)
	return path + " " + escape.Replace(args)
}
