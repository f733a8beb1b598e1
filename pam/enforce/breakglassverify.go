package enforce

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/sudoers"
)

// verifyBreakglass checks whether custodians could enter now. It asks each part for its own configuration. None of its
// findings is a way past the grants.
func (p Plan) verifyBreakglass(ctx context.Context, servers []sshd, passwd string) []*Problem {
	if p.Breakglass == nil {
		return p.verifyAccount(passwd)
	}
	return slices.Concat(p.verifyAccount(passwd), p.verifyCustodianKeys(), verifyEntryFiles(), verifyCustodianStacks(),
		p.verifySessionUnit(ctx),
		p.verifyCustodianLogin(ctx, servers))
}

func (p Plan) verifyCustodianKeys() []*Problem {
	text, err := os.ReadFile(custodianKeys)
	switch {
	case err != nil:
		return []*Problem{finding("breakglass_keys", custodianKeys, "custodians' keys cannot be read: "+err.Error(),
			RunEnforce)}
	case string(text) != p.custodianKeysFile():
		return []*Problem{finding("breakglass_keys", custodianKeys,
			custodianKeys+" does not have the custodians' keys of the policy", RunEnforce)}
	}
	return nil
}

// verifyEntryFiles checks the program that custodians need to enter, and the directories of entries and recordings.
func verifyEntryFiles() []*Problem {
	var found []*Problem
	if info, err := os.Stat(EnterProgram); err != nil || info.Mode()&0o100 == 0 {
		found = append(found, finding("breakglass_program", EnterProgram,
			EnterProgram+" is missing or cannot be run, so custodians cannot enter",
			"apt-get install --reinstall pim-ssh-host"))
	}
	for _, dir := range []string{Entries, Recordings} {
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			found = append(found, finding("breakglass_entries", dir,
				dir+" is missing: entries without a grant would not be recorded there", RunEnforce))
		}
	}
	return found
}

// verifySessionUnit checks the unit as systemd has loaded it, because a drop-in could remove its end.
func (p Plan) verifySessionUnit(ctx context.Context) []*Problem {
	found := func(why string) []*Problem {
		return []*Problem{finding("breakglass_unit", breakglassUnit,
			"sessions of custodians would have no fixed end: "+why, RunEnforce)}
	}
	text, err := os.ReadFile(breakglassUnit)
	if err != nil {
		return found(err.Error())
	}
	if string(text) != p.sessionUnit() {
		return found(breakglassUnit + " was changed")
	}
	unit, err := p.loadedSessionUnit(ctx)
	if err != nil {
		return found(err.Error())
	}
	additions, _ := unit["DropInPaths"].([]string)
	if unit["FragmentPath"] != breakglassUnit || len(additions) > 0 || unit["NeedDaemonReload"] != false {
		return []*Problem{findingAbout("overruled", "breakglass_unit", breakglassUnit,
			fmt.Sprintf("systemd does not use only %s: it has %v %s, reload needed: %v", breakglassUnit,
				unit["FragmentPath"], strings.Join(additions, " "), unit["NeedDaemonReload"]),
			"remove the other files; then: systemctl daemon-reload")}
	}
	return nil
}

// loadedSessionUnit returns the properties of the unit. In a trial systemd does not see it, so it returns those that
// the files would give.
func (p Plan) loadedSessionUnit(ctx context.Context) (map[string]any, error) {
	if !p.trial {
		return UnitProperties(ctx, "pim-breakglass@0-0.service")
	}
	var dropIns []string
	for _, dir := range unitDirs {
		for _, name := range []string{"service", "pim-.service", "pim-breakglass@.service"} {
			files, _ := glob(dir + "/" + name + ".d/*.conf") // the pattern is valid
			dropIns = append(dropIns, files...)
		}
	}
	return map[string]any{"FragmentPath": breakglassUnit, "DropInPaths": dropIns, "NeedDaemonReload": false}, nil
}

// fromSomeAddresses is the place of the finding that sshd lets custodians in, but not from everywhere.
const fromSomeAddresses = "sshd from some addresses"

// verifyCustodianLogin asks each sshd that reads our drop-in for its settings for custodians. One sshd that lets them
// in from everywhere is enough.
func (p Plan) verifyCustodianLogin(ctx context.Context, servers []sshd) []*Problem {
	var found []*Problem
	for _, s := range servers {
		wrong := p.checkCustodianLogin(ctx, s)
		if wrong == nil {
			return nil
		}
		if found == nil || wrong.Where == fromSomeAddresses {
			found = []*Problem{wrong}
		}
	}
	if found == nil {
		return []*Problem{custodiansRefused("no sshd here reads "+sshdDropIn, sshd{}, remoteConnections[0])}
	}
	return found
}

func custodiansRefused(why string, s sshd, c connection) *Problem {
	return finding("breakglass_sshd", "sshd", "custodians cannot enter by ssh, only at the machine's own console: "+why,
		"see what overrules "+sshdDropIn+": "+s.commandLine(string(policy.BreakglassAccount), c))
}

// checkCustodianLogin returns the first setting of an sshd that would keep custodians out, for any connection.
func (p Plan) checkCustodianLogin(ctx context.Context, s sshd) *Problem {
	const account = string(policy.BreakglassAccount)
	all, err := directives(s.config())
	if err != nil {
		return custodiansRefused(err.Error(), s, remoteConnections[0])
	}
	if !includesOurs(all) {
		return custodiansRefused(s.config()+" does not include "+sshdDropIn, s, remoteConnections[0])
	}
	groups, from := groupsOf(ctx, account), origins(all)
	if len(groups) == 0 {
		groups = []string{account} // as the account will have it
	}
	admitted, first, firstFrom := false, "", connection{}
	for _, c := range slices.Concat(from, matchedConnections(all)) {
		have, err := s.effective(ctx, account, c)
		if err == nil {
			err = p.checkCustodianKeywords(have)
		}
		if err != nil {
			return custodiansRefused(err.Error(), s, c)
		}
		if !slices.Contains(from, c) {
			continue // custodians need not enter from this machine itself
		}
		why, partly := refusalOfAccount(have, account, groups)
		if admitted = admitted || why == ""; first == "" {
			first, firstFrom = why+partly, c
		}
	}
	switch {
	case first == "":
		return nil
	case !admitted:
		return custodiansRefused(first, s, firstFrom)
	}
	return finding("breakglass_sshd", fromSomeAddresses,
		"custodians cannot enter by ssh as "+account+" from some addresses: "+first,
		"add User *,!"+account+" to that Match; to see it: "+s.commandLine(account, firstFrom))
}

// checkCustodianKeywords compares sshd's settings for custodians with ours, except for listKeywords.
func (p Plan) checkCustodianKeywords(have map[string]string) error {
	for _, kv := range append([][2]string{{"AuthenticationMethods", p.methods()}, {"UsePAM", "yes"}},
		custodianKeywords...) {
		keyword := strings.ToLower(kv[0])
		got := strings.ToLower(have[keyword])
		if !slices.Contains(listKeywords, keyword) && !sameValue(got, strings.ToLower(kv[1])) {
			return fmt.Errorf("%s for %s is %q, not %q", kv[0], policy.BreakglassAccount, got, kv[1])
		}
	}
	return nil
}

// verifyCustodiansRule checks that sudo lets custodians run everything, and that no later rule denies it.
func (p Plan) verifyCustodiansRule(rules []sudoers.Spec) []*Problem {
	if p.Breakglass == nil {
		return nil
	}
	found := func(what, next string) []*Problem {
		return []*Problem{finding("breakglass_sudo", sudoersFile, "custodians could enter but not become root: "+what,
			next)}
	}
	ours := -1
	for i, rule := range rules {
		if rule.UserNames() == string(policy.BreakglassAccount) && rule.CommandNames() == "ALL" && !rule.Denies() {
			ours = i
		}
	}
	if ours < 0 {
		return found("sudo has no rule for "+string(policy.BreakglassAccount), RunEnforce)
	}
	for _, rule := range rules[ours+1:] {
		if rule.Denies() {
			return found("a later rule for "+rule.UserNames()+" denies commands",
				"move it into a file that sorts before zz-pim-ssh")
		}
	}
	return nil
}
