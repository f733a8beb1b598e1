package statement

// Version is the only version of payloads.
const Version = 1

// MaxPayload is the largest payload in bytes that Open reads.
const MaxPayload = 64 << 10

// Kind names a statement's shape; its SSHSIG namespace is Kind + "@pim-ssh".
type Kind string

// The closed set of kinds.
const (
	KindPolicy          Kind = "policy"
	KindRequest         Kind = "request"
	KindDecision        Kind = "decision"
	KindCertificate     Kind = "certificate"
	KindEnd             Kind = "end"
	KindSession         Kind = "session"
	KindRead            Kind = "read"
	KindHostToken       Kind = "host-token"
	KindEnrolment       Kind = "enrolment"
	KindReport          Kind = "report"
	KindCluster         Kind = "cluster"
	KindRestore         Kind = "restore"
	KindFactor          Kind = "factor"
	KindReview          Kind = "review"
	KindRenewal         Kind = "renewal"
	KindRemoval         Kind = "removal"
	KindBlock           Kind = "block"
	KindSubjectBlock    Kind = "subject-block"
	KindAcknowledgement Kind = "acknowledgement"
	KindAttestation     Kind = "attestation"
	KindNotifyTest      Kind = "notify-test"
	KindDrill           Kind = "drill"
	KindArchive         Kind = "archive"
)

// PolicyRef is the newest policy revision the signer had verified when signing.
type PolicyRef struct {
	Revision uint64 `json:"revision"` // ≥ 1
	Hash     Hash   `json:"hash"`     // of that revision's payload
}

// Head is part of every statement but policy. Exactly one of Person and Host is set: a person's statement is signed by
// one of that person's keys or by the key of SignIn, a host's by its identity key.
type Head struct {
	V          int       `json:"v"`
	Kind       Kind      `json:"kind"`
	Deployment Hash      `json:"deployment"` // hash of the first policy's payload
	Policy     PolicyRef `json:"policy"`
	Person     Person    `json:"person,omitzero"`
	Host       HostName  `json:"host,omitzero"`
	Nonce      string    `json:"nonce"` // 32 lower-case hex digits
	Created    Time      `json:"created"`
	NotAfter   Time      `json:"not_after"`
	SignIn     SignIn    `json:"sign_in,omitzero"` // from rules 6 on
}

// Body is the content of one statement. Each Kind but the policy has a type.
type Body interface {
	// Header returns the common head.
	Header() Head
	// check returns the first rule that the body breaks.
	check() error
}

// Request asks for one role for one duration, on named hosts or on all that have some labels.
type Request struct {
	Head     `json:",embed"`
	Role     RoleName   `json:"role"`
	Hosts    []HostName `json:"hosts"` // 1–1000, sorted, unique; none with Labels or Admin
	Duration Seconds    `json:"duration"`
	Reason   string     `json:"reason"` // 1–1000 bytes of UTF-8
	Ticket   string     `json:"ticket,omitzero"`
	At       Time       `json:"at,omitzero"` // scheduled start
	Expires  Time       `json:"expires"`     // a request without an answer expires then
	Keys     []Key      `json:"keys"`        // keys that certificates may be issued for: sorted, unique, at most 8
	// g-<stem>: a grant of the same role, whose sessions continue under this one
	Extends string `json:"extends,omitzero"`
	Code    string `json:"code,omitzero"` // a second factor that brokers check: six digits, or a recovery code
	// from rules 6 on: every host that has all of these, also one that enrols during the window
	Labels map[string]string `json:"labels,omitempty"`
	// from rules 7 on: what an admin role makes the requester. Such a request has no hosts, labels or keys.
	Admin Admin `json:"admin,omitzero"`
}

// EarliestStart returns the earliest time at which the requested access can begin.
func (r Request) EarliestStart() Time { return max(r.Created, r.At) }

// Verdict is an approver's answer.
type Verdict string

// The closed set of verdicts.
const (
	Approve Verdict = "approve"
	Deny    Verdict = "deny"
)

// Decision is one approver's answer to exactly the bytes with this hash. Hosts and Duration can only narrow the
// request.
type Decision struct {
	Head     `json:",embed"`
	Request  Hash       `json:"request"`
	Verdict  Verdict    `json:"verdict"`
	Reason   string     `json:"reason,omitzero"`
	Hosts    []HostName `json:"hosts,omitzero"`
	Duration Seconds    `json:"duration,omitzero"`
	Code     string     `json:"code,omitzero"` // as in Request
}

// Certificate asks brokers to certify one more key of the holder for a grant.
type Certificate struct {
	Head  `json:",embed"`
	Grant string `json:"grant"` // g-<stem>
	Key   Key    `json:"key"`
}

// How says how somebody ended access.
type How string

// The closed set of ways to end access.
const (
	Withdraw How = "withdraw" // the asker withdraws a pending request
	Return   How = "return"   // the holder returns a grant
	Revoke   How = "revoke"   // somebody else revokes a grant
)

// End ends access. It names exactly one of Request and Grant.
type End struct {
	Head    `json:",embed"`
	Request string `json:"request,omitzero"` // r-<stem>, with Withdraw
	Grant   string `json:"grant,omitzero"`   // g-<stem>, with Return and Revoke
	How     How    `json:"how"`
	Reason  string `json:"reason,omitzero"`
}

// Session lets Key sign reads (and nothing else) for the person until Until, at most 12 h after Created.
type Session struct {
	Head  `json:",embed"`
	Key   Key  `json:"key"`
	Until Time `json:"until"`
}

// Read authenticates one GET request for at most 60 s. It covers method, path with query, and body.
type Read struct {
	Head         `json:",embed"`
	Method       string `json:"method"`
	PathAndQuery string `json:"path_and_query"`
	BodySHA256   Hash   `json:"body_sha256"`
}

// HostToken lets one machine enrol under Name. It has the public half of a one-time key. The machine signs its
// enrolment with the secret half, which never goes to a broker.
type HostToken struct {
	Head      `json:",embed"`
	Name      HostName          `json:"name"`
	Labels    map[string]string `json:"labels"`
	Addresses []string          `json:"addresses"` // what ssh clients dial, sorted, unique
	Key       Key               `json:"key"`       // ssh-ed25519, one-time
	Expires   Time              `json:"expires"`

	// From rules 6 on. The pool's key or machine signs such a token in place of an operator.
	Pool     PoolName `json:"pool,omitzero"`
	Admitted Time     `json:"admitted,omitzero"` // see AdmittedAt
}

// Enrolment binds a host's identity and ssh host keys to an operator's token. It has two signatures: by the token's
// key, then by the identity key.
type Enrolment struct {
	Head      `json:",embed"`
	Token     Proof `json:"token"`
	MachineID Hash  `json:"machine_id"` // sha256 of /etc/machine-id's content without newline
	Identity  Key   `json:"identity"`   // ssh-ed25519; from rules 6 on also ecdsa-sha2-nistp256
	HostKeys  []Key `json:"host_keys"`  // sorted, unique, 1–8
}

// ReportWhat says what happened on a host.
type ReportWhat string

// The closed set of kinds of reports.
const (
	SessionOpened  ReportWhat = "opened"
	SessionClosed  ReportWhat = "closed"
	SessionRefused ReportWhat = "refused"
	LogRefused     ReportWhat = "log-refused" // a broker showed a record that contradicts the one this host knows

	GrantEnded   ReportWhat = "ended"   // the grant is over on this host, whether or not anything ran under it
	CommandRan   ReportWhat = "ran"     // a command line from sudo's log
	ResidueFound ReportWhat = "residue" // privileges that a grant left behind on the host
	// why the host cannot enforce grants, or nothing; sent when it changes, and once a day
	HostReady ReportWhat = "readiness"
	// privileges that exist without a grant; sent when they change, and once a day
	HostPrivileges   ReportWhat = "standing"
	HostKeysChanged  ReportWhat = "host-keys" // the new ssh host keys, which replace those of the enrolment
	CommandRequested ReportWhat = "asked"     // somebody on the host asks to run a command that no grant covers

	HostEntered ReportWhat = "entered" // somebody entered without a grant, by break-glass or as root at the console
	HostLeft    ReportWhat = "left"    // such an entry ended
	HostDrilled ReportWhat = "drilled" // custodians tested break-glass; the items say what failed

	SessionRecorded ReportWhat = "recorded" // how far a recording has come; from rules 6 on
	ReportsBatched  ReportWhat = "batch"    // routine reports of one grant; from rules 6 on
	ReportsSummed   ReportWhat = "summed"   // stands for reports past the host's daily budget; from rules 6 on
)

// Mode says whether a host enforces grants or only observes.
type Mode string

// The closed set of modes.
const (
	Observing Mode = "observing"
	Enforcing Mode = "enforcing"
)

// LogHead identifies the first Size entries of the audit log by the root of their Merkle tree.
type LogHead struct {
	Size uint64 `json:"size"`
	Root Hash   `json:"root"`
}

// Report is a host's signed report of one event. Sequence counts 1, 2, 3 … for each host.
type Report struct {
	Head     `json:",embed"`
	Sequence uint64     `json:"sequence"`
	What     ReportWhat `json:"what"`
	Grant    string     `json:"grant,omitzero"` // g-<stem>
	Session  string     `json:"session,omitzero"`
	Service  string     `json:"service"`
	Account  Account    `json:"account,omitzero"`
	At       Time       `json:"at"`
	Why      string     `json:"why,omitzero"`
	Log      LogHead    `json:"log,omitzero"`   // the newest verified head of the audit log
	Epoch    uint64     `json:"epoch,omitzero"` // the newest restore that the host knows; 0: none

	// The following fields belong to single kinds of reports.
	Sessions  int    `json:"sessions,omitzero"`  // ended: how many sessions the host ended
	Processes int    `json:"processes,omitzero"` // ended: how many processes it killed
	Command   string `json:"command,omitzero"`   // ran: the command line, in one line
	Mode      Mode   `json:"mode,omitzero"`      // readiness
	Version   string `json:"version,omitzero"`   // readiness: of pim-hostd
	// "kind: subject: detail", or see breakglass.go; the last item may count those left out
	Items    []string        `json:"items,omitempty"`
	HostKeys []Key           `json:"host_keys,omitempty"` // host-keys: sorted, unique, 1–8
	Asked    *CommandRequest `json:"asked,omitzero"`      // asked: the report also has the command and the reason
	Anchor   *Anchor         `json:"anchor,omitzero"`     // recorded
	Batch    []Routine       `json:"batch,omitempty"`     // batch: see Each
	Sum      *Sum            `json:"sum,omitzero"`        // summed

	// From rules 7 on. Read them through the methods in facts.go, which also understand older reports.
	Order   Order    `json:"order,omitzero"`
	Residue *Residue `json:"residue,omitzero"` // residue: what the items say
	Skew    Seconds  `json:"skew,omitzero"`    // readiness: the seconds of the finding clock_skew
	Extra   Extra    `json:"extra,omitzero"`
}
