package requestview

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Sentence summarises a request, as in "alice wants full root on 2 hosts for 1 hour". It is built from the signed
// request and the policy, and contains no free text from the requester.
type Sentence struct {
	Who   statement.Person
	Verb  string
	What  string
	Where string // "" for an admin role
	For   string // the duration, such as "1 hour"; "" for a grant that ended early
}

func (s Sentence) String() string {
	text := fmt.Sprintf("%s %s %s", s.Who, s.Verb, s.What)
	if s.Where != "" {
		text += " on " + s.Where
	}
	if s.For != "" {
		text += " for " + s.For
	}
	return text
}

// NewSentence describes a request. Once there is a grant it describes that instead, because approvers may have granted
// less than was requested.
func NewSentence(r client.Request, now statement.Time) Sentence {
	s := Sentence{Who: r.Person, Verb: "requested", What: "the role " + string(r.Role), Where: whereText(r.Hosts, r.Labels)}
	duration := r.Duration
	if role, known := r.Under.Roles[r.Role]; known {
		s.What = WhatText(RoleOf(r))
		duration = min(duration, role.Longest)
	}

	if g := r.Grant; g != nil {
		s.Verb = grantVerb(*g, now)
		s.Where = whereText(g.Hosts, r.Labels)
		duration = g.Until.Sub(g.From)
		if g.Ended != nil {
			return s
		}
	} else if r.State(now) == api.Pending {
		s.Verb = "wants"
	}

	s.For = DurationWords(duration)
	if r.Extends != "" {
		s.For += " more"
	}
	return s
}

func grantVerb(g broker.Grant, now statement.Time) string {
	switch g.Phase(now) {
	case broker.PhaseActive:
		return "has"
	case broker.PhaseWaiting:
		return "will have"
	case broker.PhaseLapsed:
		return "had"
	}
	// The grant was ended early. Do not say that the user "had" access: the grant may have been ended before it
	// started, or some host may not have ended it yet.
	return "was granted"
}

// WhatText describes a role's privileges in a few words, such as "full root". It derives the text from the role's
// settings, never from its name or description.
func WhatText(role policy.Role) string {
	switch {
	case role.Admin != "":
		return string(role.Admin) + " rights"
	case role.CommandsOnly:
		return summary.Granted("", statement.Account(text.Join(role.Accounts, " or ")))
	case lint.GivesRoot(role):
		return "full root"
	}

	var parts []string
	accounts := lint.ShellAccounts(role)
	if len(accounts) > 0 {
		parts = append(parts, "a shell as "+nameOrCount(accounts, "", "account"))
	} else if role.OwnAccount != policy.OwnAccountNone {
		parts = append(parts, "a personal login")
	}
	if len(role.Groups) > 0 {
		parts = append(parts, nameOrCount(role.Groups, "the group ", "group"))
	}

	var commands []string
	for _, rule := range role.Sudo {
		if !slices.Contains(accounts, rule.As) {
			commands = append(commands, text.Strings(rule.Commands)...)
		}
	}

	const longestCommand = 48
	switch {
	case len(parts) == 0 && len(commands) == 1 && len(commands[0]) <= longestCommand:
		program, arguments, _ := strings.Cut(commands[0], " ")
		return strings.TrimSpace("sudo " + path.Base(program) + " " + arguments)
	case len(commands) > 0:
		parts = append(parts, text.Count(len(commands), "sudo command"))
	case len(parts) == 0:
		return "nothing"
	}
	return strings.Join(parts, " and ")
}

func whereText(hosts []statement.HostName, labels map[string]string) string {
	const longestName = 64
	switch {
	case len(hosts) == 1 && len(hosts[0]) <= longestName:
		return string(hosts[0])
	case len(hosts) > 0:
		return text.Count(len(hosts), "host")
	case len(labels) > 0:
		return "every host with " + cli.Scope(nil, labels)
	}
	return ""
}

func nameOrCount[T ~string](names []T, beforeName, noun string) string {
	if len(names) == 1 {
		return beforeName + string(names[0])
	}
	return text.Count(len(names), noun)
}

// DurationWords formats a duration like "1 hour 30 minutes". Anything over a minute is rounded up to whole minutes.
func DurationWords(d statement.Seconds) string {
	if d < 60 {
		return text.Count(int(d), "second")
	}

	minutes := int(d+59) / 60
	var parts []string
	for _, unit := range []struct {
		name    string
		minutes int
	}{{"day", 24 * 60}, {"hour", 60}, {"minute", 1}} {
		if minutes >= unit.minutes {
			parts = append(parts, text.Count(minutes/unit.minutes, unit.name))
			minutes %= unit.minutes
		}
	}
	return strings.Join(parts, " ")
}
