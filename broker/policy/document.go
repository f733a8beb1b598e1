package policy

import "pim-ssh/broker/statement"

// GroupName names a group of users: ^[a-z][a-z0-9-]{0,62}$, and never the name of a user.
type GroupName string

// Name is a group, a user, a workload identity or an SSO group (see DirectoryGroup), as written in a role.
type Name string

// Document is one revision of the policy: the JSON object that stewards sign. One document has exactly one encoding:
// the order of fields is frozen, and every list is a set, sorted, with each member once.
type Document struct {
	V        int            `json:"v"`        // format version, from MinVersion to Version
	Kind     statement.Kind `json:"kind"`     // statement.KindPolicy
	Revision uint64         `json:"revision"` // 1, 2, 3 …
	// Previous is the hash of the previous revision as 64 hex digits, or "" in the first revision.
	Previous  string                           `json:"previous"`
	Expires   statement.Time                   `json:"expires"` // after this time, only break-glass sessions can start
	People    map[statement.Person]PersonEntry `json:"people"`
	Groups    map[GroupName][]statement.Person `json:"groups"`
	Stewards  Stewards                         `json:"stewards"`
	Operators []statement.Person               `json:"operators"` // may enrol and remove hosts, and revoke grants
	Auditors  []statement.Person               `json:"auditors"`  // may read everything
	Brokers   map[statement.BrokerName]Broker  `json:"brokers"`
	Roles     map[statement.RoleName]Role      `json:"roles"`

	// The following fields need format version 4, and are omitted when zero.
	Console    ConsoleMode                `json:"console,omitzero"`
	Breakglass *Breakglass                `json:"breakglass,omitzero"`
	Alerts     map[AlertRule]AlertSetting `json:"alerts,omitempty"`

	// Pins maps each former operator's key to the hashes of the host enrolments and removals from that key that stay
	// valid; see pins.go. This field is not in policy.yaml, but is filled in by `pim-ssh policy sign`. It needs format
	// version 5.
	Pins map[statement.Key][]Pin `json:"pins,omitempty"`

	// The following fields need format version 5.
	Issuers       map[statement.IssuerName]Issuer `json:"issuers,omitempty"`
	Machines      map[statement.Person]Machine    `json:"machines,omitempty"`
	AuditorGroups []Name                          `json:"auditor_groups,omitempty"` // SSO groups
	Pools         map[statement.PoolName]Pool     `json:"pools,omitempty"`

	// The following fields also need format version 5.
	ListedKeysOnly *ListedKeysOnly `json:"listed_keys_only,omitzero"` // personal accounts accept only SSH keys from the policy
	Recordings     *Recordings     `json:"recordings,omitzero"`       // the settings for session recordings
	Page           Page            `json:"page,omitzero"`             // the URL of the mobile approval server
	Archive        *Archive        `json:"archive,omitzero"`          // where old parts of the audit log are stored
	DailyBudget    DailyBudget     `json:"daily_budget,omitzero"`     // limits on what each host or key adds to the audit log

	HostLabels []HostLabels `json:"host_labels,omitempty"` // needs format version 6; see LabelsOf

	// HostAddresses overrides the SSH addresses in hosts' enrolment tokens; see AddressesOf. It needs format version 7.
	HostAddresses map[statement.HostName][]string `json:"host_addresses,omitempty"`

	// Stops is the hash of the delayed revision that this revision cancels. It needs format version 6, and does not
	// appear in policy.yaml. See stop.go.
	Stops string `json:"stops,omitzero"`

	// OperatorSecondFactor is the MFA that operators must use. It needs format version 6; see adminfactor.go.
	OperatorSecondFactor FactorKind `json:"operator_second_factor,omitzero"`

	Blockers []statement.Person `json:"blockers,omitempty"` // needs format version 6; see blocker.go

	Name string `json:"name,omitzero"` // the deployment's display name; needs format version 6

	owners   map[statement.Key]statement.Person     // who holds each key; nil unless the document was parsed
	subjects map[issuerSubject]statement.Person     // the user for each SSO subject; built together with d.owners
	accounts map[statement.Account]statement.Person // the user who owns each Unix account; "" if a role grants it
	signIn   *SignIn                                // the SSO login that Document.As has applied to this copy, or nil
	holder   statement.Person                       // the user passed to Document.Holding
	held     []statement.Admin                      // the admin duties passed to Document.Holding

	labels     map[statement.HostName]map[string]string // d.HostLabels by host name; built together with d.owners
	adminRoles map[statement.Admin][]statement.RoleName // the roles that give each admin duty; built together with d.owners
}

// Version is the newest format version, and OldestVersion the oldest that a release signed. The rules for an
// older version never change, because newer releases verify the whole audit log again.
const (
	Version       = 9
	OldestVersion = 2
)

// PersonEntry is the policy's entry for one user. Identifiers say Person and People instead of User, because those
// names are part of the released API.
type PersonEntry struct {
	Keys    []statement.Key   `json:"keys"`             // the user's signing keys; at least one
	Account statement.Account `json:"account,omitzero"` // the user's own login on every host; "" for a blocker
	// Subjects holds the user's subject at each identity provider, or "" if they have no account there. It needs format
	// version 5.
	Subjects map[statement.IssuerName]string `json:"subjects,omitempty"`
	// Passkeys (from version 5) work only at the mobile approval server, and can sign only decisions, ends of grants
	// and API sessions.
	Passkeys []statement.Key `json:"passkeys,omitempty"`
}

// Stewards lists who may sign the next revision. Threshold counts distinct users, however many keys each has.
type Stewards struct {
	Threshold int                `json:"threshold"`
	People    []statement.Person `json:"people"`

	// SecondFactor is the MFA that stewards must use; see Document.RevisionFactor. It needs format version 6.
	SecondFactor FactorKind `json:"second_factor,omitzero"`
	// Delay is how long the next revision waits before it takes effect. It needs format version 6; see delay.go.
	Delay statement.Seconds `json:"delay,omitzero"`
}

// Broker is one member of the cluster.
type Broker struct {
	Address  string        `json:"address"`  // host:port that users, hosts and brokers dial
	Identity statement.Key `json:"identity"` // the broker's key for TLS
	CA       statement.Key `json:"ca"`       // signs SSH certificates; must not be a security key
	Log      statement.Key `json:"log"`      // signs checkpoints of the audit log and nothing else
	// Seal is the key that TOTP secrets and restore files are encrypted to. It is empty if the identity is an Ed25519
	// key, which serves for that too. It needs format version 9.
	Seal Recipient `json:"seal,omitzero"`
}
