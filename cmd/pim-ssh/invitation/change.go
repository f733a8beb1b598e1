package invitation

import (
	"fmt"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// firstRole is the role that pim-ssh init puts in a new policy. At first it needs no approval, because there is only
// one user, so nobody could approve.
const firstRole statement.RoleName = "root"

// purpose is why a user is asked for a key.
type purpose string

const (
	// newRights is the default purpose. Either the user is new and has no key yet, or they are getting rights that
	// require a security key.
	newRights      purpose = ""
	secondComputer purpose = "second-computer"
	lostComputer   purpose = "lost-computer" // the new key replaces all of the user's other keys
)

// change is what user add does to the policy.
type change struct {
	user     statement.Person
	account  statement.Account
	keys     []policyfile.PublicKey // the keys to add
	passkey  policyfile.PublicKey
	like     statement.Person // If set, the user gets the same duties (such as steward), groups and roles as this existing admin.
	roles    []statement.RoleName
	limits   limits
	groups   []string
	subjects []string // the user's IDs at identity providers, each as ISSUER=SUBJECT
	steward  bool
	purpose  purpose
	// If not empty, the root role from pim-ssh init is changed to require approval from one of these users.
	approvers []statement.Person
}

// apply makes the change in the policy, skipping any part that is already there.
func (ch change) apply(e *policyfile.Editor, doc *policy.Document) error {
	name := policyfile.Word(ch.user)
	switch entry, isListed := doc.People[ch.user]; {
	case !isListed:
		e.AddPerson(ch.user, ch.account)
	case ch.account != "" && ch.account != entry.Account:
		return cli.Usage("the same command without --account", "%s is already in the policy, with the account %s", ch.user, entry.Account)
	}

	var given []statement.Key
	var added []policyfile.PublicKey
	for _, key := range ch.keys {
		if !doc.ListsKey(ch.user, key.Key) && !slices.Contains(given, key.Key) {
			added = append(added, key)
		}
		given = append(given, key.Key)
	}
	e.AddKey(ch.user, added...)
	if len(given) > 0 && ch.purpose == lostComputer {
		for _, key := range doc.People[ch.user].Keys {
			if !slices.Contains(given, key) {
				e.RemoveKey(ch.user, key)
			}
		}
		e.Remove("people", string(ch.user), "passkeys") // passkeys may have been synced to the lost computer
	}

	if ch.passkey.Key != "" && !doc.ListsPasskey(ch.user, ch.passkey.Key) {
		e.AddPasskey(ch.user, ch.passkey)
	}
	if ch.like != "" {
		e.AddBeside(ch.user, ch.like)
	}
	if ch.user == policy.BackupJob {
		addBackupJob(e, doc)
	}

	for _, role := range ch.roles {
		if _, exists := doc.Roles[role]; !exists {
			return cli.Missing("one of: "+cli.List(cli.RoleNames(doc)), "the policy has no role %s%s", role,
				cli.DidYouMean(string(role), cli.RoleNames(doc)))
		}
		if ch.limits != (limits{}) {
			if err := ch.limits.apply(e, doc, ch.user, role); err != nil {
				return err
			}
		} else if len(doc.EligibilityOf(ch.user, role)) == 0 {
			e.Append(name, "roles", string(role), "eligible")
		}
	}

	if ch.steward {
		e.Append(name, "stewards", "people")
		// Make the new steward an operator too. Skip that if the policy lists no operators, because in such a
		// deployment users become operators only temporarily, by requesting a role.
		if len(doc.Operators) > 0 {
			e.Append(name, "operators")
		}
	}
	if len(ch.approvers) > 0 && doc.Roles[firstRole].Approvals.None {
		e.Set(fmt.Sprintf("{count: 1, from: [%s, %s]}", policyfile.Word(ch.approvers[0]), policyfile.Word(ch.approvers[1])),
			"roles", string(firstRole), "approvals")
		e.Remove("roles", string(firstRole), "plain_key")
	}
	return policyedit.Membership{Source: "the policy", User: ch.user, Join: ch.groups, Subjects: ch.subjects}.Apply(e, doc)
}

// requiredMFA returns the kind of MFA that the user's new key must provide, such as being a security key. That depends on
// the roles and duties that this change gives them. If the key is for a new computer, the roles and duties that they
// already have count too.
func (ch change) requiredMFA(doc *policy.Document) policy.FactorKind {
	var needed []policy.FactorKind
	if ch.like != "" {
		needed = append(needed, change{user: ch.like, purpose: secondComputer}.requiredMFA(doc))
	}
	if ch.steward {
		needed = append(needed, doc.Stewards.SecondFactor, doc.OperatorSecondFactor)
	}
	if ch.purpose != newRights && doc.Steward(ch.user) {
		needed = append(needed, doc.Stewards.SecondFactor)
	}
	if ch.purpose != newRights && doc.MayBe(statement.Operator, ch.user) {
		needed = append(needed, doc.OperatorSecondFactor)
	}

	keepsRights := ch.purpose != newRights && doc.HasSecurityKey(ch.user)
	includesUser := func(names []policy.Name) bool {
		joins := slices.ContainsFunc(names, func(name policy.Name) bool { return slices.Contains(ch.groups, string(name)) })
		return joins || (keepsRights && slices.Contains(doc.Members(names), ch.user))
	}
	for name, role := range doc.Roles {
		if includesUser(role.ApproverNames()) {
			needed = append(needed, role.Factors.Approve)
		}
		if !slices.Contains(ch.roles, name) && !includesUser(role.AskerNames()) {
			continue
		}
		needed = append(needed, role.Factors.Ask)
		if role.NeedsTouch() && (name != firstRole || len(ch.approvers) == 0) {
			needed = append(needed, policy.SecurityKeyTouch)
		}
		if role.Admin == statement.Operator {
			needed = append(needed, doc.OperatorSecondFactor)
		}
	}

	for _, strongest := range []policy.FactorKind{policy.SecurityKey, policy.SecurityKeyTouch} {
		if slices.Contains(needed, strongest) {
			return strongest
		}
	}
	return policy.NoFactor
}
