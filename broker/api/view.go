package api

import (
	"pim-ssh/broker"
	"pim-ssh/broker/alert"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Policies answers GET /v1/policy: revisions in order.
type Policies struct {
	Policies []statement.Proof `json:"policies"`

	// The next revision, while it waits for its delay.
	Announced *statement.Proof `json:"announced,omitzero" since:"5"`
	// When it takes effect, if stewards signed it.
	AnnouncedFrom statement.Time `json:"announced_from,omitzero" since:"7"`
}

// Answer answers POST /v1/statements: the statement's index in the log, and the request and grant that it made or
// changed.
type Answer struct {
	Index   uint64           `json:"index"`
	Request broker.RequestID `json:"request,omitzero"`
	Grant   *broker.GrantID  `json:"grant"` // null when there is none

	// Granted has the certificates that a request or a certificate statement made.
	Granted *GrantView `json:"granted,omitzero" since:"5"`
}

// Problem is the body of every answer that is not a 2xx.
type Problem struct {
	Kind    string `json:"kind"` // a broker.Kind's word
	Message string `json:"message"`
	Hint    string `json:"hint"`

	Provider bool `json:"provider,omitzero"` // see ErrProvider; only in answers to a sign-in
}

// Whoami answers GET /v1/whoami.
type Whoami struct {
	Person     statement.Person     `json:"person"`
	Account    statement.Account    `json:"account,omitzero"` // a machine has none
	Deployment statement.Hash       `json:"deployment"`
	Policy     statement.PolicyRef  `json:"policy"`
	Eligible   []statement.RoleName `json:"eligible"` // sorted
	Steward    bool                 `json:"steward"`
	Operator   bool                 `json:"operator"`
	Auditor    bool                 `json:"auditor"`
	Keys       []statement.Key      `json:"keys"`
	Factor     FactorView           `json:"factor,omitzero"`
	// brokers of the policy that the person's seed is not sealed to
	SeedUnreadableBy []statement.BrokerName `json:"seed_unreadable_by,omitempty" since:"6"`
	SignIn           *policy.SignIn         `json:"sign_in,omitzero"` // of the caller's session

	// When the caller's open windows of admin roles end.
	AdminUntil map[statement.Admin]statement.Time `json:"admin_until,omitempty"`
}

// FactorView is the state of a person's codes.
type FactorView struct {
	Enrolled    bool           `json:"enrolled"`
	LockedUntil statement.Time `json:"locked_until,omitzero"` // no code is accepted before; zero: they are not locked
}

// Roles answers GET /v1/roles, sorted by name.
type Roles struct {
	Roles []RoleView `json:"roles"`
}

// RoleView is one role as the caller sees it.
type RoleView struct {
	Role      statement.RoleName   `json:"role"`
	Hosts     []statement.HostName `json:"hosts"` // enrolled hosts it selects, sorted
	Accounts  []statement.Account  `json:"accounts"`
	Sudo      []policy.SudoRule    `json:"sudo"`
	SudoFrom  statement.Account    `json:"sudo_from,omitzero"`
	Longest   statement.Seconds    `json:"longest"`
	Default   statement.Seconds    `json:"default"`
	Approvals int                  `json:"approvals"` // of the first part of the quorum; 0: none needed
	Approvers []statement.Person   `json:"approvers"` // without the caller, who never approves an own request
	Eligible  bool                 `json:"eligible"`  // the caller may request it

	// Settings since version 2 of the policy; those without a value are left out.
	Parts          []policy.Part     `json:"parts,omitempty"`          // of the quorum, when there are several
	Fallback       []policy.Fallback `json:"fallback,omitempty"`       // further approvers, and after how long
	Factors        policy.Factors    `json:"factors,omitzero"`         // demanded beside a signature
	ReasonLeast    int               `json:"reason_least,omitzero"`    // characters
	ApproverReason bool              `json:"approver_reason,omitzero"` // approvers must give a reason
	Ticket         string            `json:"ticket,omitzero"`          // RE2 that the whole ticket matches
	// opens at once, raises an alarm, and must be reviewed
	Emergency bool `json:"emergency,omitzero"`
	// opens without approval also for a plain key's signature
	PlainKey bool          `json:"plain_key,omitzero"`
	Hours    *policy.Hours `json:"hours,omitzero"`     // brokers' word
	Networks []string      `json:"networks,omitempty"` // brokers' word
	// an external service decides first; brokers' word
	Hook           bool               `json:"hook,omitzero"`
	Budget         *BudgetView        `json:"budget,omitzero"`          // the caller's; brokers' word
	Groups         []policy.UnixGroup `json:"groups,omitempty"`         // the holder is a member of them on the hosts
	RootEquivalent bool               `json:"root_equivalent,omitzero"` // one of Groups equals root
	// when the caller's eligibility ends; zero: never, or there is none
	EligibleUntil statement.Time `json:"eligible_until,omitzero"`
}

// BudgetView is how much window time a person may use of a role within any span of Per, and has used.
type BudgetView struct {
	Time statement.Seconds `json:"time"`
	Per  statement.Seconds `json:"per"`
	Used statement.Seconds `json:"used"` // includes the rest of open grants
}

// State is the state of a request.
type State = broker.RequestState

// All states of requests; all but Pending are final.
const (
	Pending   = broker.StatePending
	Approved  = broker.StateApproved
	Denied    = broker.StateDenied
	Withdrawn = broker.StateWithdrawn
	Expired   = broker.StateExpired
)

// Requests answers GET /v1/requests and /v1/inbox, newest first.
type Requests struct {
	Requests []RequestView `json:"requests"`
}

// RequestView is one request. Dossier has the signed statements; the other fields are the broker's reading of them.
type RequestView struct {
	ID        broker.RequestID     `json:"id"`
	Role      statement.RoleName   `json:"role"`
	Scope     []statement.HostName `json:"scope"`
	Labels    map[string]string    `json:"labels,omitempty"` // in place of a scope
	Person    statement.Person     `json:"person"`
	State     State                `json:"state"`
	Reason    string               `json:"reason"`
	Ticket    string               `json:"ticket"`
	Duration  statement.Seconds    `json:"duration"`
	FiledAt   statement.Time       `json:"filed_at"`
	ExpiresAt statement.Time       `json:"expires_at"`
	Needs     []Need               `json:"needs"` // empty when nothing is missing
	Decisions []DecisionView       `json:"decisions"`
	Grant     *broker.GrantID      `json:"grant"` // null until approved
	Dossier   broker.Dossier       `json:"dossier"`

	// Only brokers know these. Those without a value are left out.
	Judged        broker.ProposerChecks `json:"judged,omitzero"` // by the broker that took the request
	MoreApprovals int                   `json:"more,omitzero"`   // approvals that a hook demands beside the role's own
	Budget        *BudgetView           `json:"budget,omitzero"` // the asker's, of a role that has one
	// the person never had this role before, as far as the record goes back
	First bool `json:"first,omitzero"`

	// at least ten requests of the person were approved by others, and hardly any at this time of day
	Unusual bool `json:"unusual,omitzero"`

	// too few of those in Needs have a key that is not blocked
	ApproversBlocked bool `json:"approvers_blocked,omitzero" since:"9"`
}

// Reviews answers GET /v1/reviews: emergency grants that nobody has reviewed yet, the oldest first.
type Reviews struct {
	Reviews []broker.Review `json:"reviews"`
}

// Entries answers GET /v1/entries: some entries that nobody has reviewed yet, in the order reported.
type Entries struct {
	Entries []EntryView `json:"entries"`
	More    bool        `json:"more"` // there are some after the last one

	Drills *alert.DrillStatus `json:"drills,omitzero" since:"9"`
}

// EntryView is an entry into a host without a grant. The host signed the reports.
type EntryView struct {
	Index  uint64             `json:"index"` // of the event that has the report
	Host   statement.HostName `json:"host"`
	At     statement.Time     `json:"at"`
	Report statement.Proof    `json:"report"`
	Left   *statement.Proof   `json:"left"`           // null until the host reports the end
	More   int                `json:"more,omitzero"`  // how many later ones only the record has
	Drill  string             `json:"drill,omitzero"` // d-N, if it belongs to an announced drill

	// LeftArchived says that the session is over, but that only the archive has the report of its end.
	LeftArchived bool `json:"left_archived,omitzero" since:"7"`
}

// BlockedKeys answers GET /v1/blocked-keys.
type BlockedKeys struct {
	Keys []broker.BlockedKey `json:"keys"`
}

// Activity answers GET /v1/activity/{id}.
type Activity struct {
	Reports  []statement.Proof `json:"reports"`                     // statement.Report.Each yields the reports in a batch
	After    uint64            `json:"after,omitzero"`              // the record was read up to this event only: ask again with it
	Archived bool              `json:"archived,omitzero" since:"6"` // the request is older than this broker's part of the record
}

// Unready answers GET /v1/unready/{id}.
type Unready struct {
	Observing []statement.HostName `json:"observing"`
	Findings  []statement.HostName `json:"findings"` // of those that enforce
	// those that would refuse the grant. Callers that know only rules before 6 get them among Findings
	Refusing []HostRefusal `json:"refusing,omitempty"`
	// those whose disk is full, read-only or hung, which refuses nothing
	FailingDisks []HostRefusal `json:"failing_disks,omitempty" since:"7"`
}

// Renewals answers GET /v1/renewals: requests for a later end of an eligibility that no policy has answered, the oldest
// first.
type Renewals struct {
	Renewals []broker.Renewal `json:"renewals"`
}

// Need is a missing part of the quorum: Count more of From.
type Need = broker.Need

// DecisionView is one decision that was filed.
type DecisionView struct {
	Person  statement.Person  `json:"person"`
	Verdict statement.Verdict `json:"verdict"`
	Reason  string            `json:"reason"`
	At      statement.Time    `json:"at"` // the decision's own created
}

// Grants answers GET /v1/grants, newest first.
type Grants struct {
	Grants []GrantView `json:"grants"`
}

// GrantView is one grant. Dossier has the signed statements; the other fields are the broker's reading of them.
type GrantView struct {
	ID           broker.GrantID       `json:"id"`
	Request      broker.RequestID     `json:"request"`
	Person       statement.Person     `json:"person"`
	Role         statement.RoleName   `json:"role"`
	Hosts        []statement.HostName `json:"hosts"`
	Labels       map[string]string    `json:"labels,omitempty"` // of a request by label
	Accounts     []statement.Account  `json:"accounts"`
	From         statement.Time       `json:"from"`
	Until        statement.Time       `json:"until"`
	Phase        broker.Phase         `json:"phase"`
	EndedBy      statement.Person     `json:"ended_by,omitzero"`     // who returned or revoked it, when a person did
	Certificates []CertificateView    `json:"certificates,omitzero"` // for the holder of a live grant only
	Groups       []policy.UnixGroup   `json:"groups,omitempty"`      // the holder is a member of them on the hosts
	// the hosts that reported its end, and what they ended
	EndedOn []broker.EndedOn `json:"ended_on,omitempty"`
	Dossier broker.Dossier   `json:"dossier"`
}

// CertificateView is one certificate, signed on this read; Serial is the index of the event that allowed it.
type CertificateView struct {
	Key         statement.Key `json:"key"`
	Serial      uint64        `json:"serial"`
	Certificate string        `json:"certificate"` // one authorized_keys line
}

// Hosts answers GET /v1/hosts, sorted by name.
type Hosts struct {
	Hosts []HostView `json:"hosts"`
	// operators' removals of machines that were hosts, for a month at least
	Removed []statement.Proof `json:"removed,omitempty"`
	// for ?dropped=NAME, and then alone: the identity of the machine that was dropped from its pool under that name
	Dropped statement.Key `json:"dropped,omitzero"`
	// Further hosts follow, with ?after=NAME, and Removed comes with the last ones. Only for callers of rules 6.
	More bool `json:"more,omitzero"`
}

// HostView is one enrolled host. Enrolment has the operator's token and the host's keys, signed.
type HostView struct {
	Name      statement.HostName `json:"name"`
	Labels    map[string]string  `json:"labels"`
	Addresses []string           `json:"addresses"`
	Enrolment statement.Proof    `json:"enrolment"`
	// the host's own report of other ssh host keys than the enrolment's
	Rekeyed    *statement.Proof `json:"rekeyed,omitempty"`
	EnrolledAt statement.Time   `json:"enrolled_at"`
	LastSeen   statement.Time   `json:"last_seen,omitzero"` // the last report or open watch this broker knows of

	// For operators, auditors and stewards; left out until the host has reported them.
	Readiness         *broker.Readiness  `json:"readiness,omitempty"` // without items the host is ready
	StandingPrivilege *broker.LastReport `json:"standing,omitempty"`
	// Until then the host is at its daily ceiling of reports. For the same users.
	CeilingUntil statement.Time `json:"ceiling_until,omitzero" since:"7"`
}

// HostReports answers GET /v1/standing: some hosts, sorted by name.
type HostReports struct {
	Hosts []HostReport `json:"hosts"`
	More  bool         `json:"more"` // there are hosts after the last one
}

// HostReport has a host's newest reports as it signed them: a broker can withhold a report, but not change it.
type HostReport struct {
	Host              statement.HostName `json:"host"`
	Readiness         *statement.Proof   `json:"readiness"` // each null until the host has reported it
	StandingPrivilege *statement.Proof   `json:"standing"`
}

// AskView answers GET /v1/asks/CODE with the host's signed report.
type AskView struct {
	Report statement.Proof `json:"report"`
}

// Health answers GET /healthz.
type Health struct {
	Ready bool `json:"ready"` // it leads, or knows the leader
}

// PeerIndex answers GET /v1/peer/index.
type PeerIndex struct {
	Events uint64 `json:"events"` // how many there are, which is the index of the next one
}

// PeerSum answers GET /v1/peer/sum: the value of the hash chain over the broker's events. Equal sums mean equal events.
type PeerSum struct {
	Sum statement.Hash `json:"sum"`
}

// PeerEvents answers GET /v1/peer/events: a batch of events in order, none at the end of the log.
type PeerEvents struct {
	Events [][]byte `json:"events"` // each an event's bytes, in base64
}
