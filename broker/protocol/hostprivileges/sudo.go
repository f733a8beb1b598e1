package hostprivileges

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
)

// Confinements lists the sudoers options, in a rule or in Defaults, that restrict what a command can do.
var Confinements = []string{"noexec", "intercept", "runchroot", "runcwd", "command_timeout", "role", "type",
	"apparmor_profile"}

// othersPasswords lists the Defaults options that make sudo ask for another account's password instead of the caller's.
var othersPasswords = []string{"rootpw", "runaspw", "targetpw"}

// DecidingDefaults are the options of Defaults that change who may do what.
var DecidingDefaults = slices.Concat(Confinements, othersPasswords,
	[]string{"authenticate", "exempt_group", "passwd_tries", "runas_default", "runas_check_shell"})

// Run describes an invocation of sudo.
type Run struct {
	Caller, As Account
	Command    string // in sudoers syntax, so it may be a pattern
}

// Targets returns the accounts that a rule lets caller run commands as, in sudoers syntax.
func (h Host) Targets(r SudoRule, caller Account) []string {
	if !r.AsDefault {
		return r.As
	}
	return h.values("runas_default", "root", Run{Caller: caller})
}

func (h Host) matchTarget(r SudoRule, run Run) Match {
	if !r.AsDefault {
		return MatchList(r.As, run.As.isNamed)
	}
	var m Match
	for _, word := range h.Targets(r, run.Caller) {
		m |= run.As.isNamed(word)
	}
	return m
}

// Evaluate works out whether the sudoers rule h.Sudo[i] is certain to allow a sudo invocation, with no restrictions. The
// rule must list run.Command.
//
// If the invocation might be refused or restricted, whyNot gives the reason. Otherwise whyNot is empty, and password
// reports whether sudo may ask for the user's own password.
func (h Host) Evaluate(i int, run Run) (password bool, whyNot string) {
	rule := h.Sudo[i]
	limits := lists.Drop(rule.Limits, func(limit string) bool {
		// Ignore the limit that describes the rule's list of users. The call to rule.Names below evaluates that list.
		return rule.Users != nil && strings.HasPrefix(limit, "users ")
	})
	switch {
	case len(limits) > 0:
		return false, "a role cannot express the restriction " + strings.Join(limits, "; ")
	case both(rule.Names(run.Caller), h.matchTarget(rule, run)) != Yes:
		return false, "the rule may not apply when this user runs it as " + run.As.Name
	}

	rule.Commands = rule.Commands[slices.Index(rule.Commands, run.Command):]
	for _, r := range append([]SudoRule{rule}, h.Sudo[i+1:]...) { // the last rule that matches decides
		if r.Names(run.Caller) == No || h.matchTarget(r, run) == No {
			continue
		}
		for _, written := range r.Commands {
			word, negated := strings.CutPrefix(written, "!")
			if covers(word, run.Command) == No {
				continue
			}
			if negated {
				return false, r.File + " has exceptions to it"
			}
			password = password || h.asksPassword(r, run) != No
			whyNot = h.narrowing(r, run)
			if whyNot != "" {
				return false, whyNot
			}
		}
	}
	return password, ""
}

// narrowing returns a message about the sudoers setting, such as noexec, that would restrict or prevent a sudo
// invocation under the rule r. It returns "" if there is no such setting.
func (h Host) narrowing(r SudoRule, run Run) string {
	for _, option := range Confinements {
		switch {
		case slices.Contains(r.Limits, option):
			return r.File + " restricts it with " + option
		case option == "noexec" && slices.Contains(r.Tags, "EXEC"):
		case h.isOn(option, "", run) != No:
			return "a role cannot express the restriction Defaults " + option
		}
	}

	if run.As.UnlistedShell && h.isOn("runas_check_shell", "", run) != No {
		return "Defaults runas_check_shell refuses " + run.As.Name
	}
	if h.asksPassword(r, run) == No {
		return ""
	}

	for _, option := range othersPasswords {
		if h.isOn(option, "", run) != No {
			return fmt.Sprintf("Defaults %s makes sudo ask for another account's password: add the users who know "+
				"that password yourself", option)
		}
	}
	if run.Caller.NoPassword || slices.Contains(h.values("passwd_tries", "3", run), "0") {
		return "sudo asks for a password, and the user cannot give one"
	}
	return ""
}

func (h Host) asksPassword(r SudoRule, run Run) Match {
	exempt := !slices.ContainsFunc(h.values("exempt_group", "", run), func(group string) bool {
		return !slices.Contains(run.Caller.Groups, group)
	})
	switch {
	case !r.Password || exempt:
		return No
	case slices.Contains(r.Tags, "PASSWD"):
		return Yes
	}
	return h.isOn("authenticate", "on", run)
}

// OthersPassword returns the Defaults option that makes a rule always ask for another account's password, or "" if
// there is none.
func (h Host) OthersPassword(r SudoRule) string {
	anyRun := Run{}
	if h.asksPassword(r, anyRun) != Yes || h.isOn("exempt_group", "", anyRun) != No {
		return ""
	}
	for _, option := range othersPasswords {
		if h.isOn(option, "", anyRun) == Yes {
			return option
		}
	}
	return ""
}

func (h Host) isOn(option, unset string, run Run) Match {
	var m Match
	for _, value := range h.values(option, unset, run) {
		m |= MatchIf(value != "" && value != "*" && value != "0") // "*" lets the caller choose, and "0" disables a timeout.
	}
	return m
}

// values returns every value that a sudoers Defaults option could have for one sudo invocation.
//
// The result depends on the order in which sudo applies its Defaults lines. Lines for commands (Defaults!) always come
// last. Some sudo implementations apply the lines for users (Defaults:) and for target accounts (Defaults>) in file
// order, and others apply the lines for users first. Both orders are tried.
func (h Host) values(option, unset string, run Run) []string {
	var all []string
	for _, passes := range [][]string{{":>", "!"}, {":", ">", "!"}} {
		values := []string{unset}
		for pass, scopes := range passes {
			for _, d := range h.Defaults {
				value, set := d.Set[option]
				if !set || (d.Scope == "" && pass > 0) || !strings.Contains(scopes, d.Scope) {
					continue
				}
				switch h.applies(d, run) {
				case Yes:
					values = []string{value}
				case Maybe:
					values = append(values, value)
				}
			}
		}
		all = append(all, values...)
	}
	return lists.SortedSet(all)
}

// applies reports whether a Defaults line in sudoers applies to a sudo invocation. If the answer depends on a field
// that is empty in run, the result is Maybe.
func (h Host) applies(d SudoDefaults, run Run) Match {
	m := Maybe
	switch {
	case d.Scope == "":
		m = Yes
	case d.Scope == ":" && run.Caller.Name != "":
		m = MatchList(d.For, run.Caller.isNamed)
	case d.Scope == ">" && run.As.Name != "":
		m = MatchList(d.For, run.As.isNamed)
	case d.Scope == "!" && run.Command != "":
		m = MatchList(d.For, func(word string) Match { return covers(word, run.Command) })
	}
	if d.Unsure {
		return both(m, Maybe)
	}
	return m
}
