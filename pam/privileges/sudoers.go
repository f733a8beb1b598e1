package privileges

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/sudoers/sudoersfile"
	"pim-ssh/pam/system"
)

// sudoRule is a sudoers rule for a single user or group. A rule that lists several of them becomes several sudoRules.
type sudoRule struct {
	hostprivileges.SudoRule
	since     time.Time // the file's last change
	deniesAll bool      // this is our deny-all rule
}

// sudoersRead is the rules of a machine, in sudo's order.
type sudoersRead struct {
	rules    []sudoRule
	defaults []hostprivileges.SudoDefaults
	kept     []string // the accounts that are excepted from our deny-all rule
}

// maxSkipped is the maximum number of unparsable sudoers lines that are listed in an error.
const maxSkipped = 5

// hasBasicSudo reports whether this machine has a sudo implementation with fewer features than classic sudo, such as
// sudo-rs.
func (m Machine) hasBasicSudo(ctx context.Context) bool {
	if !m.isThisMachine() {
		return false
	}
	tools, _ := enforce.SudoTools(m.Platform.Sudo).Probe(ctx) // if the probe fails, assume classic sudo
	return tools.Basic
}

// readSudoers reads the machine's sudo rules, if it has any. Set basic if the machine has a sudo with fewer features,
// such as sudo-rs. Such a sudo ignores some Defaults lines, so every Defaults line in the result then has its Unsure
// flag set.
func (m Machine) readSudoers(ctx context.Context, basic bool) (sudoersRead, error) {
	first := configfiles.SudoersFile
	if filecheck.Exists(m.path(configfiles.SudoersRSFile)) && basic {
		first = configfiles.SudoersRSFile
	}
	all, err := sudoersfile.Read(m.Root, m.Hostname, first)
	if errors.Is(err, fs.ErrNotExist) {
		return sudoersRead{}, nil
	}

	var read sudoersRead
	here := m.hostMatcher(ctx, basic)
	runAs := "root"
	for i, d := range all.Defaults {
		if found, counts := defaultsOf(d, all.Scopes[i], here); counts && all.DefaultsFrom[i].Path != configfiles.SudoersDropIn {
			found.Unsure = found.Unsure || basic
			read.defaults = append(read.defaults, found)
			if name := found.Set["runas_default"]; name != "" && found.Scope == "" && !found.Unsure {
				runAs = name
			}
		}
	}

	for i, s := range all.Specs {
		if s.DeniesAll() {
			read.kept = text.Strings(s.Exceptions())
		}
		for _, user := range words(s.Users) {
			for _, c := range s.Commands {
				r := ruleOf(s, c, here)
				r.File = all.SpecsFrom[i].Path
				r.Who = user
				if r.AsDefault {
					r.As = []string{runAs}
				}
				if r.Commands != nil {
					read.rules = append(read.rules, sudoRule{r, all.SpecsFrom[i].Changed, s.DeniesAll()})
				}
			}
		}
	}

	// Report the lines that we could not parse, because a newer sudo may understand them.
	return read, errors.Join(append(all.Skipped[:min(len(all.Skipped), maxSkipped)], err)...)
}

// words returns items as sudoers writes them.
func words(items []sudoers.Item) []string {
	var all []string
	for _, item := range items {
		word := item.String()
		if name, is := item["nonunixgroup"].(string); is {
			word = strings.TrimSuffix(word, name) + "%:" + name
		}
		all = append(all, word)
	}
	return all
}

// conditions are the rule options and command digests that can keep a rule from matching.
var conditions = []string{"notbefore", "notafter", "sha224", "sha256", "sha384", "sha512"}

func ruleOf(s sudoers.Spec, c sudoers.SpecCommands, here func([]sudoers.Item) hostprivileges.Match) hostprivileges.SudoRule {
	has := func(name string, value bool) bool {
		return slices.ContainsFunc(c.Options, func(o sudoers.Item) bool { return o[name] == value })
	}

	where := here(s.Hosts)
	r := hostprivileges.SudoRule{As: words(c.Users), Commands: words(c.Commands), Password: !has("authenticate", false),
		AsDefault: c.Users == nil && c.Groups == nil, Elsewhere: where == hostprivileges.No}
	if r.As == nil {
		r.As = []string{""} // the rule lets the caller change only the group, not the user
	}

	if has("authenticate", true) {
		r.Tags = append(r.Tags, "PASSWD")
	}
	if has("noexec", false) {
		r.Tags = append(r.Tags, "EXEC")
	}

	if where != hostprivileges.Yes {
		r.Limits = append(r.Limits, "hosts "+sudoers.FormatItems(s.Hosts))
	}
	if slices.ContainsFunc(s.Users, func(user sudoers.Item) bool { return user["negated"] != nil }) {
		r.Users = words(s.Users)
		// The user list has an exception, such as !bob. Note the list in r.Limits as well, because older versions of
		// pim-ssh ignore r.Users when they draft a policy from these rules.
		r.Limits = append(r.Limits, "users "+strings.Join(r.Users, ", "))
	}
	for _, name := range slices.Concat(hostprivileges.Confinements, conditions) {
		if slices.ContainsFunc(slices.Concat(c.Options, c.Commands), func(item sudoers.Item) bool {
			// The value "*" lets sudo's caller choose, so it is not a limit.
			return item[name] != nil && item[name] != false && item[name] != "*"
		}) {
			r.Limits = append(r.Limits, name)
		}
	}
	return r
}

// flags are the boolean Defaults settings that affect who may do what (see hostprivileges.DecidingDefaults). sudo
// ignores such a setting if it is written with a value, as in noexec=yes.
var flags = []string{"noexec", "intercept", "rootpw", "runaspw", "targetpw", "authenticate", "runas_check_shell"}

// defaultsOf converts a Defaults line, and reports whether it can affect anyone's privileges on this host.
func defaultsOf(d sudoers.Defaults, scope string, here func([]sudoers.Item) hostprivileges.Match) (hostprivileges.SudoDefaults, bool) {
	found := hostprivileges.SudoDefaults{Scope: scope, For: words(d.Binding), Set: map[string]string{}}
	for _, option := range d.Options {
		for _, name := range hostprivileges.DecidingDefaults {
			switch value, hasValue := option[name].(string); {
			case option[name] == false:
				found.Set[name] = ""
			case option[name] == true && slices.Contains(flags, name):
				found.Set[name] = "on"
			case hasValue && !slices.Contains(flags, name):
				found.Set[name] = value
			}
		}
	}

	where := hostprivileges.Yes
	if scope == "@" {
		where = here(d.Binding)
		found.Scope = ""
		found.For = nil
	}
	found.Unsure = where == hostprivileges.Maybe || slices.ContainsFunc(d.Binding, func(item sudoers.Item) bool {
		return slices.ContainsFunc(conditions, func(digest string) bool { return item[digest] != nil })
	})
	return found, where != hostprivileges.No && len(found.Set) > 0
}

// hostMatcher returns a function that reports whether a sudoers host list includes this machine.
//
// The function returns Maybe if it cannot tell what sudo would do. Depending on its build and settings, sudo uses
// either the hostname or the canonical DNS name, so the result is Maybe if only one of the two matches. IP addresses
// and netgroups give Maybe too.
//
// If basic is set, as for sudo-rs, only an exact match is certain. A match through a wildcard or in a different case
// gives Maybe.
func (m Machine) hostMatcher(ctx context.Context, basic bool) func([]sudoers.Item) hostprivileges.Match {
	var names []string
	matches := func(word string) (answers hostprivileges.Match) {
		if names == nil { // resolve the names lazily, because most host lists are just ALL
			names = m.hostNames(ctx)
		}
		for _, name := range names {
			if !strings.Contains(word, ".") {
				name, _, _ = strings.Cut(name, ".")
			}
			is, err := path.Match(strings.ToLower(strings.ReplaceAll(word, "[!", "[^")), strings.ToLower(name))
			answers |= hostprivileges.MatchIf(is)
			if err != nil || strings.Contains(word, "[:") || (basic && is && word != name) {
				return hostprivileges.Maybe
			}
		}
		return answers
	}

	return func(list []sudoers.Item) hostprivileges.Match {
		return hostprivileges.MatchList(words(list), func(word string) hostprivileges.Match {
			isAddress := slices.ContainsFunc(list, func(item sudoers.Item) bool { return item["networkaddr"] == word })
			if isAddress || strings.HasPrefix(word, "+") {
				return hostprivileges.Maybe
			}
			return matches(word)
		})
	}
}

// hostNames returns the machine's name, and its canonical one if the resolver has one.
func (m Machine) hostNames(ctx context.Context) []string {
	if m.isThisMachine() {
		out, _ := system.Runner{Timeout: 10 * time.Second}.Run(ctx, m.Platform.Programs.Getent, "ahosts", m.Hostname)
		first, _, _ := strings.Cut(string(out), "\n") // getent prints "ADDRESS STREAM NAME"
		if fields := strings.Fields(first); len(fields) == 3 {
			return []string{m.Hostname, fields[2]}
		}
	}
	return []string{m.Hostname}
}
