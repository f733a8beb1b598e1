package sudoersfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/sudoers"
)

// parser parses one file. After the first syntax error in a line, no token matches, and the line is skipped.
type parser struct {
	*reader
	source    Source
	depth     int
	text      string
	at        int
	mistake   string
	inBinding bool // parsing the scope of a Defaults line, where commands have no arguments
}

var (
	includeLine  = token(`(?:[ \t]*@|#)include(dir)?[ \t]+(` + quoted + `|(?:\\[ \t]|\S)+)`)
	defaultsLine = token(`Defaults(?:([@:>!])|[ \t]|` + continuation + `)`)
	aliasLine    = token(`(User|Host|Runas|Cmnd|Cmd)_Alias\b`)

	aliasKinds = map[string]listKind{"User": users, "Host": hosts, "Runas": targets, "Cmnd": commands, "Cmd": commands}
	scopes     = map[string]listKind{":": users, "@": hosts, ">": targets, "!": commands}
)

func (p *parser) parse() {
	for p.at < len(p.text) {
		start := p.at
		p.line()
		if p.mistake != "" {
			p.Skipped = append(p.Skipped, fmt.Errorf("%s line %d: %s, so sudo skips it", p.source.Path,
				1+strings.Count(p.text[:p.at], "\n"), p.mistake))
			p.at = start + len(restOfLine.FindString(p.text[start:]))
			p.mistake = ""
		}
	}
}

func (p *parser) line() {
	if found := includeLine.FindStringSubmatch(p.text[p.at:]); found != nil { // an indented #include is only a comment
		p.at += len(found[0])
		if p.end() {
			p.include(p.source.Path, unquote(found[2]), found[1] != "", p.depth+1)
		}
	} else if found := p.take(defaultsLine); found != nil {
		p.defaults(found[1])
	} else if found := p.take(aliasLine); found != nil {
		p.definitions(aliasKinds[found[1]])
	} else if p.take(lineEnd) == nil {
		p.spec()
	}
}

// take skips blanks. If pattern matches next, it consumes the match and returns the submatches.
func (p *parser) take(pattern *regexp.Regexp) []string {
	if p.mistake != "" {
		return nil
	}
	p.at += len(blanks.FindString(p.text[p.at:]))
	found := pattern.FindStringSubmatch(p.text[p.at:])
	if found != nil {
		p.at += len(found[0])
	}
	return found
}

// takes is like take for literal punctuation, and reports whether it matched.
func (p *parser) takes(sign string) bool {
	p.at += len(blanks.FindString(p.text[p.at:]))
	if p.mistake != "" || !strings.HasPrefix(p.text[p.at:], sign) {
		return false
	}
	p.at += len(sign)
	return true
}

func (p *parser) need(pattern *regexp.Regexp, what string) []string {
	found := p.take(pattern)
	if found == nil {
		p.fail(what)
		return make([]string, 1+pattern.NumSubexp())
	}
	return found
}

func (p *parser) needSign(sign string) {
	if !p.takes(sign) {
		p.fail(sign)
	}
}

func (p *parser) fail(want string) {
	if p.mistake == "" {
		p.mistake = "expected " + want
	}
}

// end reports whether the line ends here without a mistake.
func (p *parser) end() bool {
	p.need(lineEnd, "the end of the line")
	return p.mistake == ""
}

func (p *parser) list(kind listKind) []sudoers.Item {
	items := []sudoers.Item{p.item(kind)}
	for p.takes(",") {
		items = append(items, p.item(kind))
	}
	return items
}

// definitions parses a line of alias definitions. As in sudo, those before a syntax error are kept, and the first
// definition of a name wins.
func (p *parser) definitions(kind listKind) {
	for more := true; more; more = p.takes(":") {
		name := p.need(aliasWord, "a name in capitals")[0]
		if _, reserved := optionNames[name]; reserved || name == "ALL" {
			p.fail("a name that sudo does not use itself")
		}
		p.needSign("=")
		members := p.list(kind)
		switch _, defined := p.aliases[alias{kind, name}]; {
		case p.mistake != "":
		case defined:
			p.mistake = "the alias " + name + " is already defined"
		default:
			p.aliases[alias{kind, name}] = members
		}
	}
	p.end()
}

var (
	settingName  = token(`(!?)[ \t]*([a-z_]+)`)
	settingSign  = token(`[+-]?=`)
	settingValue = token(quoted + `|(?:[^#=, \t\r\n\\"]|\\[^\r\n])+`)

	listSettings   = []string{"env_check", "env_delete", "env_keep", "log_servers", "passprompt_regex"}
	listOperations = map[string]string{"=": "list_assign", "+=": "list_add", "-=": "list_remove"}
)

func (p *parser) defaults(scope string) {
	var d sudoers.Defaults
	if scope != "" {
		p.inBinding = true
		d.Binding = p.list(scopes[scope])
		p.inBinding = false
	}
	for more := true; more; more = p.takes(",") {
		d.Options = append(d.Options, p.setting())
	}
	if p.end() {
		p.Defaults = append(p.Defaults, d)
		p.DefaultsFrom = append(p.DefaultsFrom, p.source)
		p.Scopes = append(p.Scopes, scope)
	}
}

func (p *parser) setting() sudoers.Item {
	found := p.need(settingName, "the name of a setting")
	name := found[2]
	if found[1] == "!" {
		return sudoers.Item{name: false}
	}
	sign := p.take(settingSign)
	if sign == nil {
		return sudoers.Item{name: true}
	}

	value := unquote(p.need(settingValue, "a value")[0])
	if !slices.Contains(listSettings, name) {
		return sudoers.Item{name: value}
	}
	var values []any
	for word := range strings.FieldsSeq(value) {
		values = append(values, word)
	}
	return sudoers.Item{"operation": listOperations[sign[0]], name: values}
}

func (p *parser) spec() {
	who := p.list(users)
	var specs []sudoers.Spec
	for more := true; more; more = p.takes(":") {
		where := p.list(hosts)
		p.needSign("=")
		specs = append(specs, sudoers.Spec{Users: who, Hosts: where, Commands: p.commandSpecs()})
	}
	if p.end() {
		p.Specs = append(p.Specs, specs...)
		p.SpecsFrom = append(p.SpecsFrom, slices.Repeat([]Source{p.source}, len(specs))...)
	}
}

// commandSpecs parses the commands of a rule. Targets, options and tags carry over to the commands that follow.
func (p *parser) commandSpecs() []sudoers.SpecCommands {
	var all []sudoers.SpecCommands
	var next sudoers.SpecCommands
	options := sudoers.Item{}
	for more := true; more; more = p.takes(",") {
		before := maps.Clone(options)
		hasTargets := p.takes("(")
		if hasTargets {
			next.Users, next.Groups = p.runAs()
		}
		p.options(options)
		command := p.item(commands)

		if all == nil || hasTargets || !maps.Equal(before, options) {
			next.Options = nil
			for _, name := range lists.SortedKeys(options) {
				next.Options = append(next.Options, sudoers.Item{name: options[name]})
			}
			all = append(all, next)
		}
		all[len(all)-1].Commands = append(all[len(all)-1].Commands, command)
	}
	return all
}

func (p *parser) runAs() (accounts, groups []sudoers.Item) {
	closes := func() bool { return p.takes(")") }
	caller := []sudoers.Item{{"username": ""}}
	if closes() {
		return caller, nil
	}
	if !p.takes(":") {
		accounts = p.list(targets)
		if !p.takes(":") {
			p.needSign(")")
			return accounts, nil
		}
	} else if closes() {
		return caller, nil
	}

	groups = p.list(targets)
	p.needSign(")")
	return accounts, groups
}

var (
	optionWord = token(`(CWD|CHROOT)[ \t]*=[ \t]*([/~][^,:= \t\r\n#]*|\*|"[/~][^"\n]*")|(NOTBEFORE|NOTAFTER)[ \t]*=[ \t]*([0-9]{10}[0-9.Z+-]*)|` +
		`(TIMEOUT)[ \t]*=[ \t]*([0-9][0-9dhmsDHMS]*)|(ROLE|TYPE|APPARMOR_PROFILE)[ \t]*=[ \t]*(` + quoted + `|` + plainWord + `)`)
	optionNames = map[string]string{"CWD": "runcwd", "CHROOT": "runchroot", "NOTBEFORE": "notbefore", "NOTAFTER": "notafter",
		"TIMEOUT": "command_timeout", "ROLE": "role", "TYPE": "type", "APPARMOR_PROFILE": "apparmor_profile"}

	tagWord  = token(`(NO)?(PASSWD|EXEC|INTERCEPT|SETENV|LOG_INPUT|LOG_OUTPUT|MAIL|FOLLOW)[ \t]*:`)
	tagNames = map[string]string{"PASSWD": "authenticate", "EXEC": "noexec", "INTERCEPT": "intercept", "SETENV": "setenv",
		"LOG_INPUT": "log_input", "LOG_OUTPUT": "log_output", "MAIL": "send_mail", "FOLLOW": "sudoedit_follow"}
)

func (p *parser) options(into sudoers.Item) {
	for found := p.take(optionWord); found != nil; found = p.take(optionWord) {
		found = slices.DeleteFunc(found, func(group string) bool { return group == "" })
		into[optionNames[found[1]]] = unquote(found[2])
	}
	for found := p.take(tagWord); found != nil; found = p.take(tagWord) {
		into[tagNames[found[2]]] = (found[1] == "") != (found[2] == "EXEC")
	}
}
