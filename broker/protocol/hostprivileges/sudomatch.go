package hostprivileges

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Match says whether something matches a part of sudoers: Yes, No or Maybe. It is a bit set of the answers that sudo
// might give, so Maybe is Yes|No.
type Match uint8

// Maybe means that the answer depends on something that we cannot look up, such as a netgroup.
const (
	No Match = 1 << iota
	Yes
	Maybe = No | Yes
)

// MatchIf converts a bool to a Match.
func MatchIf(is bool) Match {
	if is {
		return Yes
	}
	return No
}

// both is a logical AND. It returns No if either argument is No, Yes if both are Yes, and otherwise Maybe.
func both(a, b Match) Match { return a&b&Yes | (a|b)&No }

// MatchList evaluates a sudoers list as sudo does: the last matching item decides, and a leading "!" negates it.
func MatchList(words []string, match func(word string) Match) Match {
	var answers Match
	for _, written := range slices.Backward(words) {
		word, negated := strings.CutPrefix(written, "!")
		m := Yes
		if word != "ALL" {
			m = match(word)
		}
		if m != No {
			answers |= MatchIf(!negated)
		}
		if m == Yes {
			return answers
		}
	}
	return answers | No
}

// isNamed reports whether an item of a sudoers user or Runas list matches the account.
func (a Account) isNamed(word string) Match {
	group, isGroup := strings.CutPrefix(word, "%")
	switch {
	case strings.HasPrefix(word, "+"), strings.HasPrefix(word, "%:"):
		return Maybe
	case strings.HasPrefix(word, "%#"):
		return MatchIf(slices.ContainsFunc(a.GIDs, func(gid uint32) bool { return word == fmt.Sprint("%#", gid) }))
	case strings.HasPrefix(word, "#"):
		return MatchIf(word == fmt.Sprint("#", a.UID))
	case isGroup:
		return matchName(a.Groups, group)
	}
	return matchName([]string{a.Name}, word)
}

// matchName reports whether a name from sudoers is in a list of names. It returns Maybe if the match differs only in
// case, because the result then depends on the sudo implementation and its Defaults.
func matchName(names []string, word string) Match {
	switch {
	case slices.Contains(names, word):
		return Yes
	case slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, word) }):
		return Maybe
	}
	return No
}

// Names reports whether the account is among the users to whom the sudoers rule applies on this host. Other
// restrictions, in r.Limits, are not considered.
func (r SudoRule) Names(a Account) Match {
	if r.Elsewhere {
		return No
	}
	m := MatchList([]string{r.Who}, a.isNamed)
	if r.Users != nil {
		m = both(m, MatchList(r.Users, a.isNamed))
	}
	return m
}

// special lists the characters that make a sudoers command a pattern.
const special = `*?[\^`

// covers reports whether a command pattern from sudoers (word) matches a command, which may itself be a pattern. For
// example, "/bin/ls" covers "/bin/ls -l".
//
// Yes means that every possible form of the command matches, No that none does, and Maybe that some might.
func covers(word, command string) Match {
	program, args, _ := strings.Cut(word, " ")
	itsProgram, itsArgs, _ := strings.Cut(command, " ")
	switch {
	case word == "ALL", word == command, word == itsProgram:
		return Yes
	case command == "ALL", mayBeSameProgram(program, itsProgram) && mayBeSameArguments(args, itsArgs):
		return Maybe
	}
	return No
}

// mayBeSameProgram compares only base names, because sudo treats /bin/su and /usr/bin/su as equal if they are the same
// file.
func mayBeSameProgram(a, b string) bool {
	many := func(program string) bool {
		return strings.HasSuffix(program, "/") || strings.HasPrefix(program, "^") || strings.Contains(program, `\`)
	}
	return many(a) || many(b) || mayBeSameText(path.Base(a), path.Base(b))
}

func mayBeSameArguments(a, b string) bool {
	if a == "" || b == "" { // in sudoers, a command listed without arguments may be run with any arguments
		return true
	}
	return mayBeSameText(strings.TrimSuffix(a, `""`), strings.TrimSuffix(b, `""`)) || mayBeSameText(a, b)
}

// mayBeSameText reports whether two patterns could match the same text, judging only by their literal prefixes.
func mayBeSameText(a, b string) bool {
	endA := strings.IndexAny(a, special)
	endB := strings.IndexAny(b, special)
	if endA >= 0 {
		a = a[:endA]
	}
	if endB >= 0 {
		b = b[:endB]
	}
	return a == b || (endA >= 0 && strings.HasPrefix(b, a)) || (endB >= 0 && strings.HasPrefix(a, b))
}
