package api

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Policies answers GET /v1/policy: revisions in order.
type Policies struct {
	Policies []statement.Proof `json:"policies"`

	// Announced is the next revision, if it is signed but its delay has not passed yet.
	Announced *statement.Proof `json:"announced,omitzero"`
	// AnnouncedFrom is when the delayed revision in the Announced field takes effect. It is set only if stewards, and
	// not custodians, signed that revision.
	AnnouncedFrom statement.Time `json:"announced_from,omitzero"`
}

// Answer is the response to POST /v1/statements: the message's index in the audit log, and the request and grant that
// it created or changed.
type Answer struct {
	Index   uint64           `json:"index"`
	Request broker.RequestID `json:"request,omitzero"`
	Grant   *broker.GrantID  `json:"grant"` // null if there is no grant

	// Granted is the grant with its SSH certificates, if submitting the message caused any to be issued. That can
	// happen for a request, and for a message that adds a key to a grant.
	Granted *GrantView `json:"granted,omitzero"`
}

// Problem is the body of every answer that is not a 2xx.
type Problem struct {
	Kind    string `json:"kind"` // a broker.Kind
	Message string `json:"message"`
	Hint    string `json:"hint"`

	Provider bool `json:"provider,omitzero"` // see ErrProvider; set only for requests with an SSO token
}

// Whoami answers GET /v1/whoami.
type Whoami struct {
	Person     statement.Person     `json:"person"`
	Account    statement.Account    `json:"account,omitzero"` // empty for a workload identity
	Deployment statement.Hash       `json:"deployment"`
	Policy     statement.PolicyRef  `json:"policy"`
	Eligible   []statement.RoleName `json:"eligible"` // sorted
	Steward    bool                 `json:"steward"`
	Operator   bool                 `json:"operator"`
	Auditor    bool                 `json:"auditor"`
	Keys       []statement.Key      `json:"keys"`
	Factor     FactorView           `json:"factor,omitzero"`
	// The brokers in the policy that cannot decrypt the user's TOTP secret.
	SeedUnreadableBy []statement.BrokerName `json:"seed_unreadable_by,omitempty"`
	SignIn           *policy.SignIn         `json:"sign_in,omitzero"` // the SSO login of the caller's session

	// When each of the caller's active grants of an admin role expires.
	AdminUntil map[statement.Admin]statement.Time `json:"admin_until,omitempty"`
}

// FactorView is the state of a user's TOTP enrolment.
type FactorView struct {
	Enrolled    bool           `json:"enrolled"`
	LockedUntil statement.Time `json:"locked_until,omitzero"` // codes are refused until then; zero if not locked
}

// Roles answers GET /v1/roles, sorted by name.
type Roles struct {
	Roles []RoleView `json:"roles"`
}

// RoleView is one role as the caller sees it.
type RoleView struct {
	Role     statement.RoleName   `json:"role"`
	Hosts    []statement.HostName `json:"hosts"` // the enrolled hosts that the role selects, sorted
	Accounts []statement.Account  `json:"accounts"`
	Sudo     []policy.SudoRule    `json:"sudo"`
	SudoFrom statement.Account    `json:"sudo_from,omitzero"`
	Longest  statement.Seconds    `json:"longest"`
	Default  statement.Seconds    `json:"default"`
	// How many approvals are needed; 0 for none. If the role has several Parts, this is the count for the first.
	Approvals int                `json:"approvals"`
	Approvers []statement.Person `json:"approvers"` // without the caller, who cannot approve their own request
	Eligible  bool               `json:"eligible"`  // the caller may request the role

	// The following settings were added in policy version 2. They are omitted when unset.

	// The groups of approvers, and how many approvals each must give. Set only if there are several groups.
	Parts          []policy.Part     `json:"parts,omitempty"`
	Fallback       []policy.Fallback `json:"fallback,omitempty"`       // additional approvers, who may approve after a delay
	Factors        policy.Factors    `json:"factors,omitzero"`         // the MFA that the role requires
	ReasonLeast    int               `json:"reason_least,omitzero"`    // the minimum length of a reason, in characters
	ApproverReason bool              `json:"approver_reason,omitzero"` // approvers must give a reason
	Ticket         string            `json:"ticket,omitzero"`          // an RE2 pattern that the whole ticket must match
	// An emergency role is granted at once, raises an alert, and must be reviewed afterwards.
	Emergency bool `json:"emergency,omitzero"`
	// The role is granted without approval even if the request is not signed with a security key.
	PlainKey bool          `json:"plain_key,omitzero"`
	Hours    *policy.Hours `json:"hours,omitzero"`     // the role's permitted hours; enforced by brokers, not by hosts
	Networks []string      `json:"networks,omitempty"` // enforced only by brokers
	// An external service checks each request first. Only brokers enforce this.
	Hook           bool               `json:"hook,omitzero"`
	Budget         *BudgetView        `json:"budget,omitzero"`          // the caller's budget; enforced only by brokers
	Groups         []policy.UnixGroup `json:"groups,omitempty"`         // Unix groups that the holder gets on the hosts
	RootEquivalent bool               `json:"root_equivalent,omitzero"` // one of Groups is as powerful as root
	// When the caller's eligibility ends; zero if it never does, or if the caller is not eligible.
	EligibleUntil statement.Time `json:"eligible_until,omitzero"`
}

// BudgetView describes a user's time budget for a role, such as 10 hours (Time) in any 7 days (Per), and how much of it
// they have used.
type BudgetView struct {
	Time statement.Seconds `json:"time"`
	Per  statement.Seconds `json:"per"`
	Used statement.Seconds `json:"used"` // includes the remaining time of open grants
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

// RequestView describes one request. Dossier has the signed messages; the other fields come from the broker and are
// unverified.
type RequestView struct {
	ID        broker.RequestID     `json:"id"`
	Role      statement.RoleName   `json:"role"`
	Scope     []statement.HostName `json:"scope"`
	Labels    map[string]string    `json:"labels,omitempty"` // set if the request selects hosts by label; Scope is then empty
	Person    statement.Person     `json:"person"`
	State     State                `json:"state"`
	Reason    string               `json:"reason"`
	Ticket    string               `json:"ticket"`
	Duration  statement.Seconds    `json:"duration"`
	FiledAt   statement.Time       `json:"filed_at"`
	ExpiresAt statement.Time       `json:"expires_at"`
	Needs     []Need               `json:"needs"` // the approvals that are still missing
	Decisions []DecisionView       `json:"decisions"`
	Grant     *broker.GrantID      `json:"grant"` // null until approved
	Dossier   broker.Dossier       `json:"dossier"`

	// The following fields are known only to brokers, and cannot be derived from the signed messages. They are omitted
	// when unset.
	Judged        broker.ProposerChecks `json:"judged,omitzero"` // checks made by the broker that accepted the request
	MoreApprovals int                   `json:"more,omitzero"`   // additional approvals that a hook requires
	Budget        *BudgetView           `json:"budget,omitzero"` // the requester's budget, if the role has one
	// The user has never had this role before, as far as the audit log goes back.
	First bool `json:"first,omitzero"`

	// None of the user's earlier grants was requested near this time of day. Set only if the user has enough earlier
	// grants to compare with (ten by default).
	Unusual bool `json:"unusual,omitzero"`

	// The request cannot get its missing approvals, because too many of the approvers have had all their keys blocked.
	ApproversBlocked bool `json:"approvers_blocked,omitzero"`
}

// Reviews answers GET /v1/reviews: emergency grants that nobody has reviewed yet, the oldest first.
type Reviews struct {
	Reviews []broker.Review `json:"reviews"`
}

// BreakglassSessions answers GET /v1/entries with a page of unreviewed break-glass and console sessions, in the order reported.
type BreakglassSessions struct {
	Entries []EntryView `json:"entries"`
	More    bool        `json:"more"` // another page follows

	Drills *broker.DrillStatus `json:"drills,omitzero"`
}

// EntryView is a break-glass or console session, which has no grant. The host signed the reports.
type EntryView struct {
	Index  uint64             `json:"index"` // the audit log index of Report
	Host   statement.HostName `json:"host"`
	At     statement.Time     `json:"at"`
	Report statement.Proof    `json:"report"`
	Left   *statement.Proof   `json:"left"` // null until the host reports the end
	// How many later sessions on this host are not listed, because it has too many unreviewed ones. The audit log has
	// them all.
	More  int    `json:"more,omitzero"`
	Drill string `json:"drill,omitzero"` // the drill's id (d-N), if the session belongs to an announced drill

	// LeftArchived means that the session has ended, but the Left field is null because the host's report of the end
	// has been moved to the archive.
	LeftArchived bool `json:"left_archived,omitzero"`
}

// BlockedKeys answers GET /v1/blocked-keys.
type BlockedKeys struct {
	Keys []broker.BlockedKey `json:"keys"`
}

// Activity answers GET /v1/activity/{id}.
type Activity struct {
	Reports []statement.Proof `json:"reports"`        // the hosts' signed reports; use statement.Report.Each to unpack batches
	After   uint64            `json:"after,omitzero"` // if set, request the next page after this index
	// The request is older than the first event that this broker still holds.
	Archived bool `json:"archived,omitzero"`
}

// Unready answers GET /v1/unready/{id}.
type Unready struct {
	Observing []statement.HostName `json:"observing"`
	Findings  []statement.HostName `json:"findings"` // enforcing hosts that have findings
	// Refusing lists the hosts that would refuse the grant. For clients older than rules version 6, the broker lists
	// these hosts in the Findings field instead.
	Refusing []HostRefusal `json:"refusing,omitempty"`
	// FailingDisks lists the hosts whose disk is full, read-only or hung. That does not make them refuse the grant.
	FailingDisks []HostRefusal `json:"failing_disks,omitempty"`
}

// Renewals is the response to GET /v1/renewals. It lists users' open requests to stay eligible for a role, oldest
// first. A request stays open until a policy revision deals with it.
type Renewals struct {
	Renewals []broker.Renewal `json:"renewals"`
}

// Need describes approvals that a request still lacks: how many (Count), and who can give them (From).
type Need = broker.Need

// DecisionView is one decision that was filed.
type DecisionView struct {
	Person  statement.Person  `json:"person"`
	Verdict statement.Verdict `json:"verdict"`
	Reason  string            `json:"reason"`
	At      statement.Time    `json:"at"` // the creation time in the signed decision
}

// Grants answers GET /v1/grants, newest first.
type Grants struct {
	Grants []GrantView `json:"grants"`
}

// GrantView describes one grant. Dossier has the signed messages; the other fields come from the broker and are
// unverified.
type GrantView struct {
	ID           broker.GrantID       `json:"id"`
	Request      broker.RequestID     `json:"request"`
	Person       statement.Person     `json:"person"`
	Role         statement.RoleName   `json:"role"`
	Hosts        []statement.HostName `json:"hosts"`
	Labels       map[string]string    `json:"labels,omitempty"` // set for a request by label
	Accounts     []statement.Account  `json:"accounts"`
	From         statement.Time       `json:"from"`
	Until        statement.Time       `json:"until"`
	Phase        broker.Phase         `json:"phase"`
	EndedBy      statement.Person     `json:"ended_by,omitzero"`     // the user who returned or revoked the grant, if any
	Certificates []CertificateView    `json:"certificates,omitzero"` // for the holder of a live grant only
	Groups       []policy.UnixGroup   `json:"groups,omitempty"`      // Unix groups that the holder gets on the hosts
	// The hosts that have reported the grant's end, each with the number of sessions and processes that it terminated.
	EndedOn []broker.EndedOn `json:"ended_on,omitempty"`
	Dossier broker.Dossier   `json:"dossier"`
}

// CertificateView is an SSH certificate that the broker signed for this response. Its serial number is the audit log
// index of the event that authorised the certificate.
type CertificateView struct {
	Key         statement.Key `json:"key"`
	Serial      uint64        `json:"serial"`
	Certificate string        `json:"certificate"` // one authorized_keys line
}

// Hosts answers GET /v1/hosts, sorted by name.
type Hosts struct {
	Hosts []HostView `json:"hosts"`
	// Removed has the signed removals of former hosts. Each is listed for at least a month.
	Removed []statement.Proof `json:"removed,omitempty"`
	// Dropped is set only for the query ?dropped=NAME, and the other fields are then empty. It is the identity key of
	// the host with that name that was dropped from its pool.
	Dropped statement.Key `json:"dropped,omitzero"`
	// More means that another page follows, which the query ?after=NAME fetches. The Removed field is set only on the
	// last page. Clients older than rules version 6 get the whole list at once.
	More bool `json:"more,omitzero"`
}

// HostView describes one enrolled host. Its Enrolment field is the signed message with which the host enrolled, and
// contains the host's keys and the token that admitted it.
type HostView struct {
	Name      statement.HostName `json:"name"`
	Labels    map[string]string  `json:"labels"`
	Addresses []string           `json:"addresses"`
	Enrolment statement.Proof    `json:"enrolment"`
	// Rekeyed is the host's signed report that its SSH host keys have changed since it enrolled.
	Rekeyed    *statement.Proof `json:"rekeyed,omitempty"`
	EnrolledAt statement.Time   `json:"enrolled_at"`
	// When the host last sent a report or had an open watch stream, as far as this broker knows.
	LastSeen statement.Time `json:"last_seen,omitzero"`

	// Only operators, auditors and stewards get the next two fields, and only once the host has reported them.
	Readiness         *broker.Readiness  `json:"readiness,omitempty"` // the host is ready if this report has no items
	StandingPrivilege *broker.LastReport `json:"standing,omitempty"`
	// If the host has used up its daily quota of reports, this is when the limit lifts. Only operators, auditors and
	// stewards get this field.
	CeilingUntil statement.Time `json:"ceiling_until,omitzero"`
}

// HostReports answers GET /v1/standing with a page of hosts, sorted by name.
type HostReports struct {
	Hosts []HostReport `json:"hosts"`
	More  bool         `json:"more"` // another page follows
}

// HostReport has a host's newest reports as it signed them: a broker can withhold a report, but not change it.
type HostReport struct {
	Host              statement.HostName `json:"host"`
	Readiness         *statement.Proof   `json:"readiness"` // each report is null until the host has sent it
	StandingPrivilege *statement.Proof   `json:"standing"`
}

// SudoRequestView is the response to GET /v1/asks/CODE. It has a host's signed report of a request that a user started there
// with "pim-ssh sudo".
type SudoRequestView struct {
	Report statement.Proof `json:"report"`
}

// Health answers GET /healthz.
type Health struct {
	Ready bool `json:"ready"` // the broker is the leader, or knows the leader
}

// PeerIndex answers GET /v1/peer/index.
type PeerIndex struct {
	Events uint64 `json:"events"` // the number of events, which is also the next index
}

// PeerSum answers GET /v1/peer/sum: the value of the hash chain over the broker's events. Equal sums mean equal events.
type PeerSum struct {
	Sum statement.Hash `json:"sum"`
}

// PeerEvents answers GET /v1/peer/events: a batch of events in order, none at the end of the log.
type PeerEvents struct {
	Events [][]byte `json:"events"` // the raw bytes of each event, in base64
}
