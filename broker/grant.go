package broker

import (
	"cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Grant is what a proven dossier gives. Only Prove makes one; every field follows from signed bytes and policy.
type Grant struct {
	ID       GrantID              `json:"id"`
	Stem     Stem                 `json:"stem"`
	Request  statement.Hash       `json:"request"` // of the request's payload
	Person   statement.Person     `json:"person"`
	Account  statement.Account    `json:"account,omitzero"` // the person's own login; a machine has none
	Role     statement.RoleName   `json:"role"`
	Hosts    []statement.HostName `json:"hosts"`    // sorted; see Names
	From     statement.Time       `json:"from"`     // the window is [From, Until)
	Until    statement.Time       `json:"until"`    // strictly after From
	Keys     []statement.Key      `json:"keys"`     // sorted; only these may get certificates
	Accounts []statement.Account  `json:"accounts"` // SSH logins
	Sudo     []policy.SudoRule    `json:"sudo"`
	SudoFrom statement.Account    `json:"sudo_from,omitzero"` // see SudoCaller
	Groups   []policy.UnixGroup   `json:"groups,omitempty"`   // the holder is a member on the hosts during the window
	Permit   []policy.Permission  `json:"permit,omitempty"`
	Offline  policy.Offline       `json:"offline"`
	Reach    policy.Selector      `json:"reach"` // the role's selector: each host compares it with its own labels

	Labels map[string]string `json:"labels,omitempty"` // what the request names in place of hosts
	SignIn *policy.SignIn    `json:"sign_in,omitzero"` // of the request, with those groups that the role names

	OwnAccount policy.OwnAccount `json:"own_account,omitzero"` // see Logins
	Record     policy.Record     `json:"record,omitzero"`

	Admin statement.Admin `json:"admin,omitzero"` // of an admin role; the grant then has no hosts and no keys

	// What makes the person eligible, if all of it is limited in time or hosts.
	Eligible []policy.Eligibility `json:"eligible,omitempty"`
	// The same by each policy revision since the request that differs, so that no later one prolongs a window.
	Earlier [][]policy.Eligibility `json:"earlier,omitempty"`

	Extends GrantID        `json:"extends,omitzero"` // its sessions continue under this grant
	Alarm   bool           `json:"alarm,omitzero"`   // nobody approved it beforehand; see RaisesAlarm
	Newest  statement.Time `json:"newest"`           // when the newest statement in the dossier was created
	Expires statement.Time `json:"policy_expires"`   // when the policy expires by which it was proven
	Ended   *Ended         `json:"ended"`            // null while nothing ended it; Prove never sets it

	// Only Prove sets these two; they are never stored.
	Asked          statement.Time `json:"-"` // when the request was created
	RootEquivalent bool           `json:"-"` // the role says that a member of one of Groups is as good as root
}

// SudoCaller returns the account from which the grant's sudo rules work: the role's shared account if it names one,
// else the person's own.
func (g Grant) SudoCaller() statement.Account { return cmp.Or(g.SudoFrom, g.Account) }

// Extensions returns what the grant's certificates may have beside permit-pty.
func (g Grant) Extensions() []string {
	var names []string
	for _, permission := range g.Permit {
		names = append(names, "permit-"+string(permission))
	}
	return names
}

// Host is one machine, as it knows itself. A request from before Admitted or Restored is void there: whoever made it
// cannot have meant this machine, and the host cannot know whether a restored cluster had ended it. A request by
// label does mean the machines that are admitted later.
type Host struct {
	Name     statement.HostName
	Labels   map[string]string
	Admitted statement.Time // when an operator signed its token; zero: never
	Restored statement.Time // when the newest restore it knows of was signed; zero: never
}

// MaxAhead is how many seconds in the future a statement's creation time may be.
const MaxAhead = statement.MaxAhead

// LiveOn reports why the grant gives no access on this host at this moment; nil when it does. It checks what depends on
// host and clock. Prove checks the rest.
func (g Grant) LiveOn(h Host, now statement.Time) error {
	switch {
	case g.Ended != nil:
		return Refuse(Denied, "grant-ended", g.ID, g.Ended.How, g.Role)
	case h.Restored != 0 && g.Asked <= h.Restored:
		return Refuse(Denied, "grant-before-restore", g.ID, g.Asked, h.Restored, g.Role)
	case g.Asked < h.Admitted && (len(g.Labels) == 0 || len(g.Hosts) > 0):
		return Refuse(Denied, "grant-before-host", g.ID, g.Asked, h.Name, h.Admitted, g.Role)
	case g.Newest > now.Add(MaxAhead):
		return Refuse(Denied, "grant-future", g.ID, g.Newest)
	case now >= g.Expires:
		return Refuse(Denied, "policy-expired", g.Expires)
	case !g.Names(h.Name, h.Labels):
		return Refuse(Denied, "grant-other-hosts", g.ID, h.Name, g.Role)
	case !g.Reach.Selects(h.Name, h.Labels):
		return Refuse(Denied, "role-elsewhere", g.Role, h.Name)
	case !g.eligibleOn(h):
		return Refuse(Missing, "eligible-elsewhere", g.Person, g.Role, h.Name, g.From)
	case now < g.From:
		return Refuse(Denied, "grant-waiting", g.ID, g.From)
	case now >= g.Until:
		return Refuse(Expired, "grant-lapsed", g.ID, g.Until, g.Role)
	}
	return nil
}
