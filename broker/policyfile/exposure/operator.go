package exposure

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Management says whether a key can perform an operator's tasks: enrol and remove hosts, change the cluster, reset
// TOTP.
type Management string

// The values of Management.
const (
	ManagesNever Management = "never" // the key lacks the MFA that operators need
	ManagesAlone Management = "alone"
	// ManagesWithGrant means that the key can perform these tasks only while its owner has a grant for an operator
	// role. A thief could not get that grant with this key alone. Note that only brokers check whether the grant is
	// active.
	ManagesWithGrant Management = "with-grant"
)

// OperatorKey describes what a thief could do with one of an operator's keys. That includes the owner's rights as an
// ordinary user or as a steward. The thief of a security key is assumed to know its PIN.
//
// There are no fields for blocking users and revoking grants, because every operator's key can do those.
type OperatorKey struct {
	Person statement.Person `json:"person"`
	// SecurityKey is true if this entry describes the user's security keys, and false if it describes their other keys.
	SecurityKey bool `json:"security_key"`

	Manages  Management `json:"manages"`
	Restores bool       `json:"restores"` // can sign a restore without custodians
	Reads    bool       `json:"reads"`    // can read the audit log without anyone's approval

	ChangesPolicy  bool `json:"changes_policy"` // can change the policy alone, perhaps after stewards.delay
	StopsRevisions bool `json:"stops_revisions"`
	Unblocks       bool `json:"unblocks"` // can unblock other users

	Opens    []statement.RoleName `json:"opens"`    // roles that the key can obtain alone
	Asks     []statement.RoleName `json:"asks"`     // roles that the key can request, but someone else must approve
	Approves []statement.RoleName `json:"approves"` // roles for which the key can give one approval
}

// OperatorKeys returns an entry for each kind of key of each user who is or may become an operator, sorted by user.
func (a Analysis) OperatorKeys() (all []OperatorKey) {
	var roles []role
	for _, name := range a.roleNames() {
		roles = append(roles, a.role(name))
	}
	for _, person := range a.doc.Admins(statement.Operator) {
		for _, isSecurityKey := range []bool{false, true} {
			keys := a.doc.People[person].Keys
			if i := slices.IndexFunc(keys, func(k statement.Key) bool { return k.SecurityKey() == isSecurityKey }); i >= 0 {
				all = append(all, a.operatorKey(person, keys[i], roles))
			}
		}
	}
	return all
}

func (a Analysis) operatorKey(person statement.Person, key statement.Key, roles []role) OperatorKey {
	doc := a.doc
	signer := statement.Signer{Key: key, Presence: true, Verified: true}
	o := OperatorKey{Person: person, SecurityKey: key.SecurityKey(), Manages: ManagesNever}
	for _, r := range roles {
		o.addRole(r)
	}

	isAdminRole := func(name statement.RoleName) bool { return doc.Roles[name].Admin != "" }
	o.Reads = slices.Contains(doc.Operators, person) || slices.Contains(doc.Auditors, person) ||
		slices.ContainsFunc(o.Opens, isAdminRole)

	if doc.OperatorSecondFactor.ShownBy(signer) {
		o.Manages = ManagesWithGrant
		o.Restores = doc.Breakglass == nil
		makesOperator := func(name statement.RoleName) bool { return doc.Roles[name].Admin == statement.Operator }
		if slices.Contains(doc.Operators, person) || slices.ContainsFunc(o.Opens, makesOperator) {
			o.Manages = ManagesAlone
		}
	}

	if doc.Steward(person) {
		o.StopsRevisions = doc.Stewards.Delay != 0
		o.Unblocks = doc.Stewards.SecondFactor.ShownBy(signer)
		o.ChangesPolicy = o.Unblocks && doc.Stewards.Threshold == 1
	}
	return o
}

func (o *OperatorKey) addRole(r role) {
	meets := func(names []policy.Name, d demand) bool {
		isOwner := func(person statement.Person) bool { return person == o.Person }
		return d.isMetBy(o.SecurityKey) && len(r.doc.FindMembers(names, 1, isOwner)) > 0
	}
	switch asks := meets(r.requesters, r.demandOfRequesters()); {
	case asks && r.NeedsNoApproval(), meets(r.active, r.demandOfActive()):
		o.Opens = append(o.Opens, r.name)
	case asks:
		o.Asks = append(o.Asks, r.name)
	}
	if meets(r.ApproverNames(), r.demandOfApprovers()) && r.mostApprovalsFrom([]statement.Person{o.Person}) > 0 {
		o.Approves = append(o.Approves, r.name)
	}
}
