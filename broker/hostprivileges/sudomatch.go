package hostprivileges

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Match is whether something of sudoers applies: the set of answers that sudo may give.
type Match uint8

// Maybe is the answer where sudo asks something that we cannot, such as a netgroup.
const (
	No Match = 1 << iota
	Yes
	Maybe = No | Yes
)

// MatchIf returns Yes or No.
func MatchIf(is bool) Match {
	if is {
		return Yes
	}
	return No
}

// both is Yes if both are, and No if one is.
func both(a, b Match) Match { return a&b&Yes | (a|b)&No }

// MatchList reads a list as sudo does: the last word that matches decides, and a ! before it says no.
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

// isNamed reports whether a word for users or targets names the account.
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

// matchName answers Maybe for another case, which counts by the kind of sudo and by its Defaults.
func matchName(names []string, word string) Match {
	switch {
	case slices.Contains(names, word):
		return Yes
	case slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, word) }):
		return Maybe
	}
	return No
}

// Names reports whether the rule is for the account on this host. Its Limits may still keep it from matching.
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

// special are the characters by which a command of sudoers can match other text than its own.
const special = `*?[\^`

// covers reports whether a command of sudoers matches all that another one matches, some of it (Maybe), or none.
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

// mayBeSameProgram goes by the last step of a path, because sudo takes /bin/su for /usr/bin/su if both are one file.
func mayBeSameProgram(a, b string) bool {
	many := func(program string) bool {
		return strings.HasSuffix(program, "/") || strings.HasPrefix(program, "^") || strings.Contains(program, `\`)
	}
	return many(a) || many(b) || mayBeSameText(path.Base(a), path.Base(b))
}

func mayBeSameArguments(a, b string) bool {
	if a == "" || b == "" { // any arguments
		return true
	}
	return mayBeSameText(strings.TrimSuffix(a, `""`), strings.TrimSuffix(b, `""`)) || mayBeSameText(a, b)
}

// mayBeSameText compares two patterns as far as they are plain text.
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
