package broker

import (
	"cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Grant is the access that a verified grant proof gives. Prove computes it from signed bytes and the policy alone.
// Code that only describes access uses a Scope.
type Grant struct {
	ID      GrantID        `json:"id"`
	Stem    Stem           `json:"stem"`
	Request statement.Hash `json:"request"` // hash of the request's payload
	Scope   `json:",embed"`

	// Eligible lists the entries in the current policy that make the holder eligible, with their limits on dates and
	// hosts. It is empty if the holder is eligible without such limits.
	Eligible []policy.Eligibility `json:"eligible,omitempty"`
	// Earlier holds the holder's eligibilities under each earlier revision since the request. Their end dates still
	// apply, so a revision that renews an eligibility does not lengthen an existing grant.
	Earlier [][]policy.Eligibility `json:"earlier,omitempty"`

	Extends GrantID        `json:"extends,omitzero"` // the earlier grant whose sessions continue under this one
	Alarm   bool           `json:"alarm,omitzero"`   // granted without approval; see RaisesAlarm
	Newest  statement.Time `json:"newest"`           // the latest creation time among the grant's signed messages
	Expires statement.Time `json:"policy_expires"`   // the expiry of the policy under which the grant was verified
	Ended   *Ended         `json:"ended"`            // nil unless the grant was ended early; never set by Prove

	// Only Prove sets the next two fields, and they are never stored.
	Asked          statement.Time `json:"-"` // when the request was created
	RootEquivalent bool           `json:"-"` // the role says that a member of one of Groups is as good as root
}

// Scope says who may do what, on which hosts and when. It proves nothing, so any code may fill one in, for example to
// ask which hosts a request would cover. Stored grants contain its fields in this order, so the order must not change.
type Scope struct {
	Person   statement.Person     `json:"person"`
	Account  statement.Account    `json:"account,omitzero"` // the holder's own account; a workload identity has none
	Role     statement.RoleName   `json:"role"`
	Hosts    []statement.HostName `json:"hosts"`    // sorted; use the Names method to test whether the grant covers a host
	From     statement.Time       `json:"from"`     // the window is [From, Until)
	Until    statement.Time       `json:"until"`    // strictly after From
	Keys     []statement.Key      `json:"keys"`     // sorted; only these keys may get certificates
	Accounts []statement.Account  `json:"accounts"` // the accounts that the holder may log in to with SSH
	Sudo     []policy.SudoRule    `json:"sudo"`
	SudoFrom statement.Account    `json:"sudo_from,omitzero"` // the shared account that may call sudo, if any; see SudoCaller
	Groups   []policy.UnixGroup   `json:"groups,omitempty"`   // Unix groups that the holder joins on the hosts during the window
	Permit   []policy.Permission  `json:"permit,omitempty"`
	Offline  policy.Offline       `json:"offline"`
	Reach    policy.Selector      `json:"reach"` // the hosts that the role covers; each host checks that it is among them

	Labels map[string]string `json:"labels,omitempty"` // set if the request selects hosts by label instead of by name
	SignIn *policy.SignIn    `json:"sign_in,omitzero"` // the requester's SSO login, with only the groups eligible for the role

	OwnAccount policy.OwnAccount `json:"own_account,omitzero"` // whether the grant allows logins to the holder's personal account
	Record     policy.Record     `json:"record,omitzero"`      // session recording

	// Command is set if the grant is for this one command. Accounts then has one entry, and the grant gives nothing else.
	Command string `json:"command,omitzero"`

	Admin statement.Admin `json:"admin,omitzero"` // the duty that an admin role gives; such a grant has no hosts or keys
}

// SudoCaller returns the account from which the grant's sudo rules work: the role's shared account if it names one,
// otherwise the holder's own.
func (s Scope) SudoCaller() statement.Account { return cmp.Or(s.SudoFrom, s.Account) }

// Extensions returns the OpenSSH certificate extensions that the grant allows, such as permit-port-forwarding. It omits
// permit-pty, which is always allowed.
func (s Scope) Extensions() []string {
	var names []string
	for _, permission := range s.Permit {
		names = append(names, "permit-"+string(permission))
	}
	return names
}

// Host holds the facts about a host that decide whether a grant is valid on it.
//
// The host refuses a grant that was requested before the host got its first enrolment token (Admitted), because the
// requester cannot have meant this machine. The exception is a grant that selects hosts by label alone, which is meant
// to cover hosts that enrol later.
//
// The host also refuses every grant that was requested before the brokers were last restored from a backup (Restored).
// Such a grant may have been revoked, and the revocation may have been lost in the restore.
type Host struct {
	Name     statement.HostName
	Labels   map[string]string
	Admitted statement.Time // when the host's first enrolment token was signed; zero if it never had one
	Restored statement.Time // when the newest restore that the host knows of was signed; zero if none
}

// MaxAhead is how many seconds in the future a signed message's creation time may be.
const MaxAhead = statement.MaxAhead

// LiveOn returns nil if the grant gives access on this host now, and otherwise the reason why not. It checks only what
// depends on the host and the clock, and assumes that Prove has checked the rest.
func (g Grant) LiveOn(h Host, now statement.Time) error {
	listsHosts := len(g.Labels) == 0 || len(g.Hosts) > 0
	switch {
	case g.Ended != nil:
		return Refuse(Denied, "grant-ended", g.ID, g.Ended.How, g.Role)
	case h.Restored != 0 && g.Asked <= h.Restored:
		return Refuse(Denied, "grant-before-restore", g.ID, g.Asked, h.Restored, g.Role)
	case g.Asked < h.Admitted && listsHosts:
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
