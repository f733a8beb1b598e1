package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/sudoers/sudoersfile"
	"pim-ssh/pam/system"
)

// openWindows is the directory in which the agent keeps a file for each open grant.
const openWindows = "/run/pim-ssh/open"

// verifySudoRules checks all sudo rules. Our rule that denies everything may be followed only by exemptions and grants'
// rules.
//
// If visudo rejects a line, the check normally stops there. With sudo-rs it continues, because sudo-rs rejects many
// lines that classic sudo accepts, and still applies the remaining rules.
func (p checker) verifySudoRules(ctx context.Context, sudo sudoers.Tools) []Finding {
	var refused []Finding
	if err := enforce.CheckSudoers(ctx, sudo, configfiles.SudoersFile); err != nil {
		refused = []Finding{refusedLine(sudo, err)}
		if !sudo.Basic {
			return refused
		}
	}

	all, err := allSudoers(ctx, sudo)
	if err != nil {
		return append(refused, finding.CannotRead(configfiles.SudoersFile, err)...)
	}
	return slices.Concat(refused, p.verifyOrder(all.Specs), p.verifyCustodiansRule(all.Specs), verifyAsksPAM(all))
}

// refusedLine returns the finding for a sudoers line that visudo rejects.
//
// With classic sudo, doctor then checks no rules at all, so this finding makes the agent keep its earlier findings
// about sudo. With sudo-rs, doctor still checks the other lines. The finding is then marked AboutSkippedLine, and does
// not keep earlier findings.
func refusedLine(sudo sudoers.Tools, why error) Finding {
	var about finding.Subject
	if sudo.Basic {
		about = finding.AboutSkippedLine
	}
	return finding.NewAbout(about, finding.SudoersRefused, configfiles.SudoersFile, why.Error(), "fix that line; then: visudo -c")
}

// asksPAM are the options that make sudo ask PAM, with the values that they must have.
var asksPAM = map[string]any{"pam_acct_mgmt": true, "pam_session": true, "pam_service": "sudo",
	"pam_login_service": "sudo-i", "pam_askpass_service": "sudo"}

// verifyAsksPAM checks that no Defaults line overrides the PAM options that our drop-in sets for all commands. Only a
// later command-specific Defaults line could do so.
func verifyAsksPAM(all sudoers.File) []Finding {
	pinned := map[string]bool{}
	wrong := map[string]any{}
	for _, d := range all.Defaults {
		forAll := len(d.Binding) == 1 && d.Binding[0]["command"] == "ALL" && d.Binding[0]["negated"] == nil
		forCommands := slices.ContainsFunc(d.Binding,
			func(b sudoers.Item) bool { return b["command"] != nil || b["cmndalias"] != nil })
		set := map[string]any{}
		for _, options := range d.Options {
			maps.Copy(set, options)
		}

		for option, want := range asksPAM {
			value, isSet := set[option]
			switch {
			case isSet && value == want && forAll:
				pinned[option] = true
				delete(wrong, option)
			case isSet && value != want && (!pinned[option] || forCommands):
				wrong[option] = value
			}
		}
	}

	var found []Finding
	for _, option := range lists.SortedKeys(wrong) {
		found = append(found, finding.NewAbout(finding.Subject(option), finding.SudoWithoutPAM, option,
			fmt.Sprintf("Defaults %s (%v) in sudoers changes how sudo asks PAM about commands", option, wrong[option]),
			"find the line and remove it: grep -rn "+option+" /etc/sudoers /etc/sudoers.d"))
	}
	return found
}

// allSudoers parses the host's sudoers with cvtsudoers, or with our own parser if this sudo has no such tool.
func allSudoers(ctx context.Context, sudo sudoers.Tools) (sudoers.File, error) {
	if sudo.Basic {
		return readBasicSudoers("/")
	}
	if err := enforce.CheckSudoersIncludes(configfiles.SudoersFile); err != nil {
		return sudoers.File{}, err
	}
	out, err := system.Run(ctx, nil, sudo.Cvtsudoers, "-f", "json", configfiles.SudoersFile)
	if err != nil {
		return sudoers.File{}, err
	}
	return sudoers.Parse(out)
}

// readBasicSudoers reads sudoers with our own parser. It is for a sudo with fewer features, such as sudo-rs. It fails
// if the parser has to skip a line, because we cannot know what that line means to sudo.
//
// The result omits the grants' rules. verifyOrder recognises those by their NOTAFTER option, which such a sudo lacks,
// so it would report them as unauthorised. verifyRuleFiles checks the grants' files instead.
func readBasicSudoers(root string) (sudoers.File, error) {
	read, err := sudoersfile.Read(root, "", configfiles.SudoersFile)
	all := sudoers.File{Defaults: read.Defaults}
	for i, rule := range read.Specs {
		if filepath.Dir(read.SpecsFrom[i].Path) != configfiles.GrantRulesDir {
			all.Specs = append(all.Specs, rule)
		}
	}
	return all, errors.Join(append(read.Skipped, err)...)
}

// verifyOrder checks that our sudo rule that denies everything is followed only by exemptions and grants' rules. It
// recognises a grant's rule by its expiry time, the NOTAFTER option.
func (p checker) verifyOrder(rules []sudoers.Spec) []Finding {
	deny := -1
	mustBeDenied := func(account statement.Account) bool { return !slices.Contains(p.KeepSudoers(), account) }
	for i, rule := range rules {
		if rule.DeniesAll() && !slices.ContainsFunc(rule.Exceptions(), mustBeDenied) {
			deny = i
		}
	}
	if deny < 0 {
		return []Finding{finding.New(finding.SudoersNoDeny, configfiles.SudoersFile,
			"sudo does not read "+configfiles.SudoersDropIn+", so pim-ssh's default deny rule is missing",
			enforce.RunEnforce)}
	}

	var found []Finding
	for _, rule := range rules[deny+1:] {
		if !rule.HasNotAfter() && !p.exempts(rule) {
			found = append(found, finding.NewAbout(p.ruleAbout(rule), finding.SudoersRuleBehindDeny, configfiles.SudoersFile,
				"a sudo rule for "+rule.UserNames()+" comes after the rule that denies everything, and has no end",
				"find it and remove it: grep -rn "+rule.UserNames()+" /etc/sudoers /etc/sudoers.d /run/pim-ssh/sudoers.d"))
		}
	}
	return found
}

// exempts reports whether a sudo rule is for the custodians, or for an account that host.yaml exempts. The rule's
// commands are checked by Host.Verify.
func (p checker) exempts(r sudoers.Spec) bool {
	if p.Breakglass != nil && r.UserNames() == string(policy.BreakglassAccount) {
		return true
	}
	return len(r.Users) == 1 && slices.ContainsFunc(p.Exempt, func(e configfiles.Exempt) bool {
		return r.Users[0]["username"] == string(e.Account)
	})
}

// ruleAbout classifies a sudo rule that pim-ssh did not write, and that overrides our rule that denies everything. It
// returns AboutServiceAccount if the rule applies only to service accounts, and "" if it may apply to a user. A rule
// for a service account is less serious: that account has no grant, so our PAM module still refuses its sudo.
func (p checker) ruleAbout(r sudoers.Spec) finding.Subject {
	for _, user := range r.Users {
		name, named := user["username"].(string)
		if !named || name == "ALL" || user["negated"] != nil || slices.Contains(p.People, statement.Account(name)) ||
			(p.HasDirectory && !system.IsLocalSystemAccount(name)) {
			return ""
		}
	}
	return finding.AboutServiceAccount
}

// verifyRuleFiles checks the directory where the agent writes a sudoers file for each grant. It reports every file that
// does not belong to a grant that is currently set up.
func verifyRuleFiles(rules, windows string) []Finding {
	entries, err := os.ReadDir(rules)
	if os.IsNotExist(err) {
		return nil // the directory does not exist until the agent has run
	}
	if err != nil {
		return finding.CannotRead(rules, err)
	}

	var found []Finding
	for _, e := range entries {
		if strings.Contains(e.Name(), ".") || strings.HasSuffix(e.Name(), "~") {
			continue // a temporary file, which sudo does not read
		}
		path := filepath.Join(rules, e.Name())
		if stem, ours := strings.CutPrefix(e.Name(), "g-"); ours &&
			hasWindowFile(path, filepath.Join(windows, stem+".json")) {
			continue
		}
		found = append(found, finding.New(finding.SudoersOfNoGrant, path,
			path+" does not belong to an active grant, and it overrides pim-ssh's default deny rule", "rm "+path))
	}
	return found
}

// hasWindowFile reports whether a grant's sudoers file (rules) is legitimate. That is so if the agent's state file for
// the grant (window) exists.
//
// The grant may also have ended since the caller listed the directory. The agent removes the sudoers file first, so
// both files are then gone, and the result is true as well.
func hasWindowFile(rules, window string) bool {
	if _, err := os.Lstat(window); err == nil {
		return true
	}
	return filecheck.IsMissing(rules)
}
