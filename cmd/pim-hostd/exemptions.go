package main

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
)

// printExemptions prints what host.yaml allows without a grant, and warns about risky wildcards.
func printExemptions(w, warn io.Writer, p configfiles.Plan) {
	// Leave out the exemptions that are refused as unsafe. They are reported elsewhere, as findings.
	p, _ = p.WithoutRefusedExemptions()
	for _, e := range p.Exempt {
		if e.KeepsSudoers {
			fmt.Fprintf(w, "exempt by host.yaml: %s keeps its own sudo rules\n", e.Account)
			continue
		}
		fmt.Fprintf(w, "exempt by host.yaml: %s as %s, %d commands\n", e.Account, e.As, len(e.Commands)+len(e.Patterns))
		for _, pattern := range e.Patterns {
			if warning := pattern.Warning(); warning != "" {
				fmt.Fprintf(warn, "pim-hostd: %s runs %s as %s: %s\n", e.Account, pattern, e.As, warning)
			}
		}
	}

	for _, k := range p.ExemptKeys {
		if k.AnyCommand {
			k.Command = "any command"
		}
		if slices.Contains(p.GrantOnly, k.Account) {
			fmt.Fprintf(w, "exempt by host.yaml: key %s as %s, for %s\n", k.Key.Fingerprint(), k.Account, k.Command)
		}
	}
}

// patternMatches reports whether a command from sudo's log matches a pattern, as sudo would match it.
func patternMatches(p policy.Pattern, command string) bool {
	if !strings.Contains(command, " ") {
		command += " " // a lone * also matches a command without arguments
	}
	// Hide the slashes from path.Match, because in sudo's arguments a wildcard matches them too.
	noSlashes := strings.NewReplacer("/", "\x00")
	matches, _ := path.Match(noSlashes.Replace(string(p)), noSlashes.Replace(command)) // ParsePattern validated p
	return matches
}
