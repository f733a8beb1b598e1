package draft

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
)

// exemption lists the sudo commands that a service account may run without a grant.
type exemption struct {
	account, as, source string
	commands, patterns  []string
}

// exemptKey is a program's SSH key that works without a grant. source says where it was found.
type exemptKey struct {
	policy.ExemptKey
	source string
}

// addExemptions lets a service account keep running its existing sudo commands without a grant. A command that has
// wildcards is kept as a pattern.
func (d *Draft) addExemptions(host, account string, allowed []allowance) {
	for _, a := range allowed {
		written := a.command
		if !strings.Contains(written, " ") {
			written += " *" // in sudoers, a command without arguments may be run with any arguments
		}
		command, errCommand := policy.ParseCommand(strings.TrimSuffix(written, ` ""`))
		pattern, errPattern := policy.ParsePattern(written)

		switch {
		case errCommand == nil && isExact(written, command):
			e := d.exemptionFor(host, account, a)
			e.commands = append(e.commands, string(command))
		case errPattern == nil:
			e := d.exemptionFor(host, account, a)
			e.patterns = append(e.patterns, string(pattern))
		default:
			d.noteInexact(host, a)
		}
	}
}

func (d *Draft) exemptionFor(host, account string, a allowance) *exemption {
	for _, e := range d.exempt[host] {
		if e.account == account && e.as == a.as && e.source == a.source() {
			return e
		}
	}
	e := &exemption{account: account, as: a.as, source: a.source()}
	d.exempt[host] = append(d.exempt[host], e)
	return e
}

// reviewExemptions checks a host's exemptions, which are the sudo commands that work without a grant. It removes an
// exemption if the policy lists its account as a user, because hosts do not let users be exempt. It adds notes about
// risky wildcards in the remaining exemptions.
func (d *Draft) reviewExemptions(host string) {
	d.exempt[host] = slices.DeleteFunc(d.exempt[host], func(e *exemption) bool {
		if d.inPolicy(e.account) {
			d.note(host, "%s: %s has a role, so it cannot be exempt: give it a role for this command too", e.source, e.account)
		}
		return d.inPolicy(e.account)
	})
	for _, e := range d.exempt[host] {
		for _, pattern := range e.patterns {
			if warning := lint.PatternWarning(policy.Pattern(pattern)); warning != "" {
				d.note(host, "%s stays exempt for %s as %s: %s", e.account, pattern, e.as, warning)
			}
		}
	}
}

// mapOtherKeys handles the authorized_keys lines that were not converted to a user's login. Once a role gives access to
// an account, logins to it need a grant, so such keys would stop working.
//
// A key with a forced command (command="…") gets an exemption, which keeps it working without a grant. The other keys
// get a note in the draft.
func (d *Draft) mapOtherKeys(host hostprivileges.Host) {
	for _, a := range host.Accounts {
		for _, line := range a.Keys {
			if d.personWith(a, line) != "" {
				continue
			}
			if !d.shared[a.Name] || line.Refused != "" {
				d.noteNarrowedKey(host.Host, a, line)
				continue
			}

			key, err := d.exemptKeyOf(a, line)
			if err != nil {
				d.note(host.Host, "%s: key %q will stop working on hosts where a role grants %s: %v", line.File, line.Comment, a.Name, err)
			} else if !slices.ContainsFunc(d.exemptKeys[host.Host], func(k exemptKey) bool { return k.ExemptKey == key }) {
				d.exemptKeys[host.Host] = append(d.exemptKeys[host.Host], exemptKey{key, line.File + " " + line.Comment})
			}
		}
	}
}

// noteNarrowedKey handles a user's key that a shared account accepts only with restrictions, such as from="…". It adds
// a note to the draft that explains why this access did not become a role.
func (d *Draft) noteNarrowedKey(host string, a hostprivileges.Account, line hostprivileges.Key) {
	if owner := d.owners[statement.Key(line.Key)]; owner == nil || owner.service || !d.isService(a) {
		return
	}
	if _, err := usableKey(a, line); err != nil {
		d.note(host, "%s: key %q: %v", line.File, line.Comment, err)
	} else if len(line.Limits) > 0 {
		d.note(host, "%s: key %q: a policy cannot restrict it by %s", line.File, line.Comment, strings.Join(line.Limits, "; "))
	}
}

// exemptKeyOf converts a line of authorized_keys to an exemption. It fails if the exemption would allow more than the
// line does.
func (d *Draft) exemptKeyOf(a hostprivileges.Account, line hostprivileges.Key) (policy.ExemptKey, error) {
	key, err := line.Exemption(a.Name)
	switch {
	case len(line.Limits) > 0:
		err = fmt.Errorf("neither a role nor an exemption can restrict it by %s", strings.Join(line.Limits, "; "))
	case key.AnyCommand:
		err = errors.New("it has options or does not belong to any user, and it has no forced command")
	case err == nil && d.owners[key.Key] != nil && d.inPolicy(d.owners[key.Key].account):
		err = fmt.Errorf("it belongs to %s, so it cannot be exempt", d.owners[key.Key].name)
	}
	return key, err
}
