package policy

import "pim-ssh/broker/statement"

// Role defines access that users can request: the hosts and accounts, who is eligible, who must approve, and how long a
// grant may last. The roleFields table says how each field is validated and sorted.
type Role struct {
	Hosts     Selector            `json:"hosts"`
	Accounts  []statement.Account `json:"accounts"` // SSH logins
	Sudo      []SudoRule          `json:"sudo"`     // one rule per target account, sorted by account
	Eligible  []Name              `json:"eligible"` // who may request the role
	Approvals Approvals           `json:"approvals"`
	Longest   statement.Seconds   `json:"longest"` // maximum duration of a grant
	Default   statement.Seconds   `json:"default"` // duration if the request gives none
	Pending   statement.Seconds   `json:"pending"` // how long a request waits for an answer before it expires
	Offline   Offline             `json:"offline"`
	Permit    []Permission        `json:"permit"` // what ssh may do besides opening a terminal; empty before version 4

	// The following fields are omitted from the JSON when zero.
	Dated  []Eligibility `json:"dated,omitempty"`  // who may request the role for a limited time or on certain hosts
	Active []Eligibility `json:"active,omitempty"` // preapproved users and groups, who get the role without approval or MFA
	And    []Part        `json:"and,omitempty"`    // further parts of the quorum, besides Approvals
	// Fallback lists extra approvers who may approve or deny a request once it has waited for some time. The entries
	// are sorted by that waiting time.
	Fallback       []Fallback `json:"fallback,omitempty"`
	Factors        Factors    `json:"factors,omitzero"`         // MFA
	ReasonLeast    int        `json:"reason_least,omitzero"`    // minimum length of a reason in characters
	ApproverReason bool       `json:"approver_reason,omitzero"` // an approval without a reason is not valid
	// Ticket is a regular expression that the request's whole ticket must match. If it is empty, the ticket is
	// optional.
	Ticket string `json:"ticket,omitzero"`
	Budget Budget `json:"budget,omitzero"` // the time budget for each user; zero means no limit
	// An emergency role is granted without approval and raises an alert. Its approvers review the grant afterwards.
	Emergency bool `json:"emergency,omitzero"`
	// PlainKey lets an ordinary key obtain a role that needs no approval. Otherwise that requires a security key.
	PlainKey bool   `json:"plain_key,omitzero"`
	Hours    *Hours `json:"hours,omitzero"` // allowed hours; enforced only by brokers
	// Networks lists the networks from which users may request and decide. Only brokers can enforce this.
	Networks []string `json:"networks,omitempty"`
	Hook     *Hook    `json:"hook,omitzero"` // an external check; enforced only by brokers

	// Groups are the Unix groups that the holder belongs to during the grant. The field needs format version 3.
	Groups         []UnixGroup `json:"groups,omitempty"`
	RootEquivalent bool        `json:"root_equivalent,omitzero"` // confirms that one of Groups is as good as root

	// The following fields need format version 4.
	OnFinding OnFinding                 `json:"on_finding,omitzero"`
	OnAlert   map[AlertRule]AlertAction `json:"on_alert,omitempty"` // what each alert does to the grant; enforced only by brokers
	Review    *EligibilityReview        `json:"review,omitzero"`

	// SudoFrom is the login account from which the holder may use the sudo rules. It must be one of Accounts. If it is
	// empty, the rules apply to the holder's own account. It needs format version 5, as do the following fields.
	SudoFrom statement.Account `json:"sudo_from,omitzero"`
	// Trusts lists identity providers that could obtain this role without anyone's help if they were compromised. By
	// listing a provider, the stewards accept that risk.
	Trusts []statement.IssuerName `json:"trusts,omitempty"`
	// SignIn, if set, requires requesters and approvers to log in with SSO at this identity provider. A key that is
	// listed in the policy is then not enough by itself.
	SignIn  statement.IssuerName `json:"sign_in,omitzero"`
	ByLabel bool                 `json:"by_label,omitzero"` // a request may name labels instead of hosts

	OwnAccount OwnAccount `json:"own_account,omitzero"` // also allows SSH logins to the holder's personal account
	Record     Record     `json:"record,omitzero"`
	Passkeys   int        `json:"passkeys,omitzero"` // how many of the required approvals may be signed with a passkey

	// The following fields need format version 6.
	Admin       statement.Admin `json:"admin,omitzero"`       // the duty that the holder gains: operator or auditor; see admin.go
	Description string          `json:"description,omitzero"` // what the role is for; see description.go

	// ExpectChanges marks a role whose holders are expected to change hosts. The alert for changes left behind
	// ("residue") is then raised only for dangerous changes. The field needs format version 7.
	ExpectChanges bool `json:"expect_changes,omitzero"`

	// CommandsOnly allows only requests for one command. The field needs format version 8.
	CommandsOnly bool `json:"commands_only,omitzero"`
}

// ForCommand returns the role as it applies to one command: a login to one account, and nothing else.
func (r Role) ForCommand(account statement.Account) Role {
	r.Accounts = []statement.Account{account}
	r.OwnAccount = OwnAccountNone
	r.Sudo = nil
	r.SudoFrom = ""
	r.Groups = nil
	r.RootEquivalent = false
	r.Permit = nil
	return r
}

// roleField describes how to validate and sort one field of a role. Package policyfile has a row with the same key that
// reads, writes and explains the field.
type roleField struct {
	key   string          // the field's name in policy.yaml and in a Problem's path
	since int             // the format version that added the field; 0 for the oldest
	used  func(Role) bool // reports whether a role sets this field; not needed for fields of the oldest format
	sort  func(*Role)     // replaces the field's lists with sorted copies
	check func(c *checker, path []string, r Role)
}

// version returns the oldest policy format version that supports r's use of this field. It returns 0 if r does not set
// the field, or if every version has the field.
func (f roleField) version(r Role) int {
	if f.since == 0 || !f.used(r) {
		return 0
	}
	return f.since
}

// roleFields describes each field of a role for Document.Sorted, MinVersion and Check. Never change what is valid under
// a format version that has been released.
var roleFields = []roleField{
	{key: "hosts", sort: func(r *Role) { r.Hosts.Names = sorted(r.Hosts.Names) },
		check: (*checker).checkRoleHosts},
	{key: "accounts", sort: func(r *Role) { r.Accounts = sorted(r.Accounts) },
		check: func(c *checker, path []string, r Role) { c.checkGivenAccounts(path, r.Accounts) }},
	{key: "sudo", sort: sortSudo, check: (*checker).checkSudo},
	{key: "eligible",
		sort: func(r *Role) {
			r.Eligible = sorted(r.Eligible)
			r.Dated = sortedEligibilities(r.Dated)
		},
		check: (*checker).checkEligible},
	{key: "active", sort: func(r *Role) { r.Active = sortedEligibilities(r.Active) },
		check: func(c *checker, path []string, r Role) { c.checkEligibility(path, r.Active, false) }},
	{key: "approvals", sort: sortQuorum, check: (*checker).checkQuorum},
	{key: "fallback", sort: sortFallback}, // validated by checkQuorum
	{key: "second_factor", check: (*checker).checkFactors},
	{key: "reason", check: (*checker).checkReason},
	{key: "approver_reason", check: (*checker).checkApproverReason},
	{key: "ticket", check: (*checker).checkTicket},
	{key: "budget", check: (*checker).checkBudget},
	{key: "emergency", check: (*checker).checkEmergency},
	{key: "plain_key", check: (*checker).checkPlainKey},
	{key: "hours", sort: sortHours, check: (*checker).checkHours},
	{key: "networks", sort: func(r *Role) { r.Networks = sorted(r.Networks) }, check: (*checker).checkNetworks},
	{key: "hook", check: (*checker).checkHook},
	{key: "longest", check: func(c *checker, path []string, r Role) { c.checkDuration(path, r.Longest) }},
	{key: "default", check: (*checker).checkDefault},
	{key: "pending", check: func(c *checker, path []string, r Role) { c.checkDuration(path, r.Pending) }},
	{key: "offline", check: (*checker).checkOffline},

	{key: "groups", since: 3, used: func(r Role) bool { return len(r.Groups) > 0 },
		sort: func(r *Role) { r.Groups = sorted(r.Groups) }, check: (*checker).checkUnixGroups},
	{key: "root_equivalent", since: 3, used: func(r Role) bool { return r.RootEquivalent },
		check: (*checker).checkRootEquivalent},

	{key: "permit", since: 4, used: func(r Role) bool { return len(r.Permit) > 0 },
		sort: func(r *Role) { r.Permit = sorted(r.Permit) }, check: (*checker).checkPermit},
	{key: "on_finding", since: 4, used: func(r Role) bool { return r.OnFinding != OnFindingContinue },
		check: (*checker).checkOnFinding},
	{key: "on_alert", since: 4, used: func(r Role) bool { return len(r.OnAlert) > 0 }, check: (*checker).checkOnAlert},
	{key: "review", since: 4, used: func(r Role) bool { return r.Review != nil },
		sort: sortReview, check: (*checker).checkEligibilityReview},

	{key: "sudo_from", since: 5, used: func(r Role) bool { return r.SudoFrom != "" }, check: (*checker).checkSudoFrom},
	{key: "trusts", since: 5, used: func(r Role) bool { return len(r.Trusts) > 0 },
		sort: func(r *Role) { r.Trusts = sorted(r.Trusts) }, check: (*checker).checkTrusts},
	{key: "sign_in", since: 5, used: func(r Role) bool { return r.SignIn != "" }, check: (*checker).checkSignIn},
	{key: "by_label", since: 5, used: func(r Role) bool { return r.ByLabel }},
	{key: "own_account", since: 5, used: func(r Role) bool { return r.OwnAccount != OwnAccountNone },
		check: (*checker).checkRoleOwnAccount},
	{key: "record", since: 5, used: func(r Role) bool { return r.Record != RecordNone }, check: (*checker).checkRecord},
	{key: "passkeys", since: 5, used: func(r Role) bool { return r.Passkeys != 0 }, check: (*checker).checkRolePasskeys},

	{key: "admin", since: adminRolesVersion, used: func(r Role) bool { return r.Admin != "" }, check: (*checker).checkAdminRole},
	{key: "description", since: descriptionsVersion, used: func(r Role) bool { return r.Description != "" },
		check: func(c *checker, path []string, r Role) { c.checkText(path, r.Description, maxDescription) }},

	{key: "expect_changes", since: 7, used: func(r Role) bool { return r.ExpectChanges }},

	{key: "commands_only", since: 8, used: func(r Role) bool { return r.CommandsOnly }, check: (*checker).checkCommandsOnly},
}

// OnFinding says what happens to a role's grants on a host that reports a finding: a way to get privileges there
// without a grant.
type OnFinding string

// The values of OnFinding. By default, grants keep working on the host, and operators are told about the problem.
const (
	OnFindingContinue OnFinding = ""
	// OnFindingWithhold ends the role's grants on that host. No new grant works there until someone fixes the problem
	// or accepts the risk.
	OnFindingWithhold OnFinding = "withhold"
)

// SudoRule lets the holder run Commands as the account As.
type SudoRule struct {
	As       statement.Account `json:"as"`
	Commands []Command         `json:"commands"` // only ALL, or exact commands
}

// Approvals says what a request needs: either None, or Count distinct users from From, other than the requester.
// The zero value is neither, and no request can satisfy it.
type Approvals struct {
	None  bool   `json:"none"`
	Count int    `json:"count"`
	From  []Name `json:"from"`
}

// OfflineMode says how long a host without a connection to a broker continues to start sessions.
type OfflineMode string

// The possible offline modes. The zero value is none of them; verifiers treat it as OfflineStrict.
const (
	OfflineStrict OfflineMode = "strict" // nothing starts without a connection
	OfflineGrace  OfflineMode = "grace"  // sessions start for Offline.Grace after the last contact
	OfflineWindow OfflineMode = "window" // new sessions are allowed until the grant expires
)

// Offline says for how long a host that has lost contact with the brokers still allows new sessions. The Grace field is
// set only if the mode is OfflineGrace.
type Offline struct {
	Mode  OfflineMode       `json:"mode"`
	Grace statement.Seconds `json:"grace"`
}
