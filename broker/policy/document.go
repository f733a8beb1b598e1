package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// GroupName names a group of people: ^[a-z][a-z0-9-]{0,62}$, and never the name of a person.
type GroupName string

// Name is a group or a person, as written in a role.
type Name string

// Document is one revision of the policy: the JSON object that stewards sign. One document has exactly one encoding:
// the order of fields is frozen, and every list is a set, sorted, with each member once.
type Document struct {
	V        int            `json:"v"`        // OldestVersion to Version: at least MinVersion
	Kind     statement.Kind `json:"kind"`     // statement.KindPolicy
	Revision uint64         `json:"revision"` // 1, 2, 3 …
	// hash of the revision before, 64 hex digits; "" for the first
	Previous  string                           `json:"previous"`
	Expires   statement.Time                   `json:"expires"` // after this, nothing but break-glass starts
	People    map[statement.Person]PersonEntry `json:"people"`
	Groups    map[GroupName][]statement.Person `json:"groups"`
	Stewards  Stewards                         `json:"stewards"`
	Operators []statement.Person               `json:"operators"` // may enrol and remove hosts, and revoke
	Auditors  []statement.Person               `json:"auditors"`  // may read everything
	Brokers   map[statement.BrokerName]Broker  `json:"brokers"`
	Roles     map[statement.RoleName]Role      `json:"roles"`

	// From version 4 on. Zero fields are left out.
	Console    ConsoleMode                `json:"console,omitzero"`
	Breakglass *Breakglass                `json:"breakglass,omitzero"`
	Alerts     map[AlertRule]AlertSetting `json:"alerts,omitempty"`

	// From version 5 on. `policy sign` writes it, and policy.yaml has no word for it: see pins.go.
	Pins map[statement.Key][]Pin `json:"pins,omitempty"`

	owners map[statement.Key]statement.Person // who holds each key; nil unless the document was parsed
}

// Version is the newest version of documents, and OldestVersion the oldest that a release signed. The rules for an
// older version never change, because every record is judged again by newer builds.
const (
	Version       = 5
	OldestVersion = 2
)

// PersonEntry is what the policy holds about one person.
type PersonEntry struct {
	Keys    []statement.Key   `json:"keys"`    // each signs for the person; at least one
	Account statement.Account `json:"account"` // the person's own login on every host
}

// Stewards may sign the next revision: Threshold distinct people of People, however many keys each has.
type Stewards struct {
	Threshold int                `json:"threshold"`
	People    []statement.Person `json:"people"`
}

// Broker is one member of the cluster.
type Broker struct {
	Address  string        `json:"address"`  // host:port that people, hosts and brokers dial
	Identity statement.Key `json:"identity"` // ssh-ed25519: its TLS and statement key
	CA       statement.Key `json:"ca"`       // signs certificates, never a security key
	Log      statement.Key `json:"log"`      // ssh-ed25519: signs checkpoints of the record and nothing else
}

// Role says which hosts and accounts it opens, who may ask, who must approve, and for how long. doc.go lists the steps
// that add a field.
type Role struct {
	Hosts     Selector            `json:"hosts"`
	Accounts  []statement.Account `json:"accounts"` // SSH logins
	Sudo      []SudoRule          `json:"sudo"`     // one rule for each account run as, sorted by it
	Eligible  []Name              `json:"eligible"` // who may ask
	Approvals Approvals           `json:"approvals"`
	Longest   statement.Seconds   `json:"longest"` // no window is longer
	Default   statement.Seconds   `json:"default"` // when a request names no duration
	Pending   statement.Seconds   `json:"pending"` // a request without an answer expires after this
	Offline   Offline             `json:"offline"`
	Permit    []Permission        `json:"permit"` // what ssh may do beside a terminal; empty before version 4

	// From here on, zero fields are left out.
	Dated  []Eligibility `json:"dated,omitempty"`  // who else may ask: for a while, or on some hosts
	Active []Eligibility `json:"active,omitempty"` // who needs neither approval nor second factor
	And    []Part        `json:"and,omitempty"`    // further parts of the quorum, beside Approvals
	// who may also decide once a request is old enough, the earliest first
	Fallback       []Fallback `json:"fallback,omitempty"`
	Factors        Factors    `json:"factors,omitzero"`         // second factors
	ReasonLeast    int        `json:"reason_least,omitzero"`    // minimum length of a reason in characters
	ApproverReason bool       `json:"approver_reason,omitzero"` // an approval without a reason does not count
	// regular expression for the whole ticket; "": any ticket, or none
	Ticket string `json:"ticket,omitzero"`
	Budget Budget `json:"budget,omitzero"` // zero: no limit
	// opens at once and raises an alarm; the approvers review it afterwards
	Emergency bool `json:"emergency,omitzero"`
	// without approval, a plain key opens it too, not only a security key
	PlainKey bool   `json:"plain_key,omitzero"`
	Hours    *Hours `json:"hours,omitzero"` // only brokers can check it
	// where people may ask and decide from; only brokers can check it
	Networks []string `json:"networks,omitempty"`
	Hook     *Hook    `json:"hook,omitzero"` // only brokers can check it

	// From version 3 on.
	// the holder is a member on the hosts during the window
	Groups         []UnixGroup `json:"groups,omitempty"`
	RootEquivalent bool        `json:"root_equivalent,omitzero"` // confirms that one of Groups is as good as root

	// From version 4 on.
	OnFinding OnFinding                 `json:"on_finding,omitzero"`
	OnAlert   map[AlertRule]AlertAction `json:"on_alert,omitempty"` // only brokers can check it
	Review    *EligibilityReview        `json:"review,omitzero"`

	// From version 5 on.
	// one of Accounts, from which Sudo works in a login of the holder; "": from the holder's own account
	SudoFrom statement.Account `json:"sudo_from,omitzero"`
}

// OnFinding says what happens to a role's grants on a host that has another way to get privileges.
type OnFinding string

// The closed set of reactions. By default grants continue, and operators are told of the finding.
const (
	OnFindingContinue OnFinding = ""
	OnFindingWithhold OnFinding = "withhold" // grants end, and none starts until somebody closes or accepts the finding
)

// SudoRule lets the holder run Commands as the account As.
type SudoRule struct {
	As       statement.Account `json:"as"`
	Commands []Command         `json:"commands"` // only ALL, or exact commands
}

// Approvals says what a request needs: either None, or Count distinct people of From. The asker never counts.
// The zero value is neither, and no request can satisfy it.
type Approvals struct {
	None  bool   `json:"none"`
	Count int    `json:"count"`
	From  []Name `json:"from"`
}

// OfflineMode says how long a host without connection to a broker goes on starting sessions.
type OfflineMode string

// The closed set of offline modes. The zero value is none of them; judges treat it as OfflineStrict.
const (
	OfflineStrict OfflineMode = "strict" // nothing starts without a connection
	OfflineGrace  OfflineMode = "grace"  // sessions start for Offline.Grace after the last contact
	OfflineWindow OfflineMode = "window" // sessions start until the window ends
)

// Offline limits how old a host's last contact with a broker may be. Grace is set with OfflineGrace only.
type Offline struct {
	Mode  OfflineMode       `json:"mode"`
	Grace statement.Seconds `json:"grace"`
}

// RulesFor returns the oldest rules under which brokers adopt a version: version 4 came with rules 5, and version 5
// with rules 6.
func RulesFor(version int) int { return version + 1 }

// MinVersion returns the oldest version that has all fields the document uses. Documents are written in that version,
// so that brokers and hosts of older builds can read them as long as possible.
func (d *Document) MinVersion() int {
	if len(d.Pins) > 0 {
		return 5
	}
	for _, role := range d.Roles {
		if role.SudoFrom != "" {
			return 5
		}
	}
	if d.Console != ConsoleOpens || d.Breakglass != nil || len(d.Alerts) > 0 || !d.hasPlainAccounts() {
		return 4
	}
	oldest := OldestVersion
	for _, role := range d.Roles {
		switch {
		case role.OnFinding != OnFindingContinue || len(role.Permit) > 0 || len(role.OnAlert) > 0 || role.Review != nil:
			return 4
		case role.givesUnixGroups():
			oldest = 3
		}
	}
	return oldest
}

func (d *Document) hasPlainAccounts() bool {
	accounts := make([]statement.Account, 0, len(d.People))
	for _, person := range d.People {
		accounts = append(accounts, person.Account)
	}
	for _, role := range d.Roles {
		accounts = append(accounts, role.Accounts...)
		for _, rule := range role.Sudo {
			accounts = append(accounts, rule.As)
		}
	}
	return !slices.ContainsFunc(accounts, func(a statement.Account) bool { return !a.IsPlain() })
}
