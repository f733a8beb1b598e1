package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// maxKeyUses is how many hosts or accounts are named, before the rest is counted.
const maxKeyUses = 10

// KeyUses is where keys open accounts without a grant, as hosts report it. Hosts report the keys of privileged accounts
// only.
type KeyUses struct {
	standing   standing
	notRefused map[statement.HostName]string // why a host may let a blocked key in
}

// ReadKeyUses asks the brokers for the reports of all hosts.
func ReadKeyUses(ctx context.Context, c *cli.Connection) (KeyUses, error) {
	if !c.Oversees() {
		return KeyUses{}, errors.New("only operators, auditors and stewards see what hosts report")
	}
	seen, err := Seen(ctx, c)
	if err != nil {
		return KeyUses{}, err
	}
	uses := KeyUses{notRefused: map[statement.HostName]string{}}
	for _, host := range seen {
		if why := whyNotRefusing(host); why != "" {
			uses.notRefused[host.Name] = why
		}
	}
	uses.standing, err = readPrivileges(ctx, c, "")
	return uses, err
}

// whyNotRefusing returns "" for a host that refuses a key as soon as it is blocked.
func whyNotRefusing(h Host) string {
	switch {
	case h.Mode == "":
		return "has not said whether it enforces"
	case h.Mode != statement.Enforcing:
		return "only observes"
	case hoststate.PolicyVersionOfRelease(h.Version) != 0:
		return "runs pim-hostd " + h.Version + ", which knows no blocks"
	case !h.Fresh:
		return "has no contact with the brokers"
	case !h.live:
		return "may be served by a broker before 0.3.0, which passes no block on"
	}
	return ""
}

// Print names the accounts that a key opens. For a blocked key it leaves out the hosts that refuse it.
func (u KeyUses) Print(env *cli.Env, key statement.Key, isBlocked bool) {
	var lines []string
	for _, p := range u.standing.privileges {
		if !p.read.IsKey(key.Fingerprint()) || isBlocked && u.notRefused[p.Host] == "" {
			continue
		}
		lines = append(lines, fmt.Sprintf("%s opens %s on %s, in %s", key.Fingerprint(), p.Subject, p.Host,
			cmp.Or(p.read.KeyFile(), "an authorized_keys file")))
	}
	printSome(env, lines, "pim-ssh standing")
}

// PrintGaps names the hosts where a block does not help, and those whose reports are missing.
func (u KeyUses) PrintGaps(env *cli.Env) {
	var lines []string
	for name, why := range u.notRefused {
		lines = append(lines, fmt.Sprintf("%s %s: there, remove the key from every authorized_keys", name, why))
	}
	slices.Sort(lines)
	printSome(env, lines, "pim-ssh host list")
	printSome(env, u.standing.problems, "pim-ssh standing --check")
}

func printSome(env *cli.Env, lines []string, all string) {
	for _, line := range lines[:min(len(lines), maxKeyUses)] {
		env.Term.Warn("  %s", line)
	}
	if len(lines) > maxKeyUses {
		env.Term.Warn("  and %d more: %s", len(lines)-maxKeyUses, all)
	}
}
