package model

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Command is the one command that a request is for. The zero value means a shell.
type Command struct {
	Account string `json:"account"`
	Text    string `json:"text"`
	Input   string `json:"input"`
}

var readable = regexp.MustCompile(`^[ -~]{1,1000}$`)

// isHidden reports whether an approver could miss a character of a command's input, or read others in the wrong order.
func isHidden(r rune) bool {
	return (!unicode.IsPrint(r) && r != '\n' && r != '\t') || unicode.In(r, unicode.Variation_Selector, unicode.Hebrew, unicode.Arabic)
}

// checkCommand checks a request for one command, and that the request is for one if the role demands it.
func (r request) checkCommand() Reason {
	switch c := r.Command; {
	case c == Command{} && r.role.CommandsOnly:
		return CommandRequired
	case c == Command{}:
		return OK
	case !readable.MatchString(c.Text) || strings.TrimSpace(c.Text) == "":
		return Malformed
	case len(c.Input) > 16384 || strings.ContainsFunc(c.Input, isHidden):
		return Malformed
	case len(r.Hosts) != 1 || len(r.Labels) > 0 || r.At != 0 || r.Extends != "":
		return WrongScope
	case !slices.Contains(r.role.Accounts, c.Account):
		return WrongAccount
	}
	return OK
}

// rights returns what the request's grant gives. For a command, that is a login to one account and nothing else.
func (r request) rights() Role {
	role := r.role
	if r.Command != (Command{}) {
		role.Accounts = []string{r.Command.Account}
		role.OwnAccount = ""
		role.Sudo = nil
		role.SudoFrom = ""
		role.Groups = nil
		role.Permit = nil
	}
	return role
}
