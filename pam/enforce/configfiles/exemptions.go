package configfiles

import (
	"errors"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

// Exempt lets a service account use sudo without a grant.
type Exempt struct {
	Account  statement.Account
	As       statement.Account
	Commands []policy.Command // exact commands; never ALL
	Patterns []policy.Pattern

	KeepsSudoers bool // KeepsSudoers keeps the host's own sudo rules in effect for the account. It is used instead of Commands.
}

// CheckCommands returns an error if the exemption lists no commands, or lists sudo's wildcard ALL. An exemption with
// KeepsSudoers needs no commands.
func (e Exempt) CheckCommands() error {
	if !e.KeepsSudoers && (len(e.Commands)+len(e.Patterns) == 0 || slices.Contains(e.Commands, policy.All)) {
		return errors.New("must list exact commands, never ALL, or set keep_sudoers: true")
	}
	return nil
}

// KeepSudoers returns the accounts that keep the host's own sudo rules, sorted.
func (p Plan) KeepSudoers() []statement.Account {
	var accounts []statement.Account
	for _, e := range p.Exempt {
		if e.KeepsSudoers {
			accounts = append(accounts, e.Account)
		}
	}
	return lists.SortedSet(accounts)
}

// WithoutRefusedExemptions checks the exemptions from host.yaml, and returns the plan without those that would let
// users bypass grants. It returns a finding for each exemption that it drops, and for each risky one that it keeps
// because host.yaml accepts the risk.
//
// One unsafe exemption does not disable the others. That matters because a policy revision can make an exemption unsafe
// at any time, by adding its account to a role.
func (p Plan) WithoutRefusedExemptions() (Plan, []finding.Finding) {
	var found []finding.Finding
	kept := p
	kept.Exempt = nil
	kept.ExemptKeys = nil

	for _, k := range p.ExemptKeys {
		about := p.checkExemptKey(k)
		found = append(found, about...)
		if !slices.ContainsFunc(about, isRefusal) {
			kept.ExemptKeys = append(kept.ExemptKeys, k)
		}
	}

	for _, e := range p.Exempt {
		about := p.checkExemptAccount(e.Account)
		if err := e.CheckCommands(); err != nil {
			about = refusedExemption(e.Account, err.Error(), "change it in host.yaml")
		}
		found = append(found, about...)
		if !slices.ContainsFunc(about, isRefusal) {
			kept.Exempt = append(kept.Exempt, e)
		}
	}

	return kept, finding.Distinct(found)
}

func isRefusal(f finding.Finding) bool { return f.ID == finding.ExemptionRefused }

func (p Plan) checkExemptKey(k policy.ExemptKey) []finding.Finding {
	if slices.Contains(p.PeoplesKeys, k.Key) {
		return []finding.Finding{finding.New(finding.ExemptionRefused, string(k.Account)+" "+k.Key.Fingerprint(),
			"host.yaml: exempt key "+k.Key.Fingerprint()+" of "+string(k.Account)+" belongs to a user in the policy",
			"remove it from host.yaml, and give the job a key of its own")}
	}
	if k.AnyCommand {
		return p.checkExemptAccount(k.Account)
	}
	return nil
}

// checkExemptAccount returns a finding if exempting the account is unsafe, because it is a user's own account or a role
// gives access to it. It compares names ignoring case, as sudo does.
func (p Plan) checkExemptAccount(account statement.Account) []finding.Finding {
	isSame := func(other statement.Account) bool { return other.Folded() == account.Folded() }
	risk := ReachableExemption(account)
	switch {
	case slices.ContainsFunc(p.People, isSame):
		return refusedExemption(account, "belongs to a user in the policy",
			"remove it from host.yaml, and give that user a role that allows the command")
	case slices.ContainsFunc(p.SudoFrom, isSame):
		return refusedExemption(account, "is the sudo_from account of a role on this host",
			"remove it from host.yaml, and give the job an account of its own")
	case !slices.ContainsFunc(p.GrantOnly, isSame):
		return nil
	case !p.Accepts(risk):
		return refusedExemption(account, "is given by a role on this host, whose holders could reach the exemption",
			"to accept that, merge into host.yaml: accept: ["+risk.Name()+"]")
	}
	return []finding.Finding{risk}
}

func refusedExemption(account statement.Account, why, next string) []finding.Finding {
	return []finding.Finding{finding.New(finding.ExemptionRefused, string(account),
		"host.yaml: exempt account "+string(account)+" "+why, next)}
}

// ReachableExemption returns the finding for a risky exemption: host.yaml exempts an account from needing grants, but a
// role also gives users access to that account. The exemption takes effect only if host.yaml also lists this finding
// under "accept".
func ReachableExemption(account statement.Account) finding.Finding {
	return finding.New(finding.ExemptionReachable, string(account),
		"a user with a grant for "+string(account)+" could use its exemption through the account's services or keys",
		"give the job an account that no role names")
}
