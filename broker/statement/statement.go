package statement

// Version is the format version in every signed message's header. No other version exists.
const Version = 1

// MaxPayload is the largest payload in bytes that Open reads.
const MaxPayload = 64 << 10

// Kind is the type of a signed message; its SSHSIG namespace is Kind + "@pim-ssh".
type Kind string

// All kinds of signed message.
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
	Hash     Hash   `json:"hash"`     // hash of that revision's payload
}

// Head is the header of every signed message except a policy. Either Person or Host names the signer, never both. A
// host signs with its identity key. A user signs with a key that the policy lists for them, or with the key that their
// SSO token was issued for.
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
	SignIn     SignIn    `json:"sign_in,omitzero"` // the signer's SSO token; requires rules version 6
}

// Body is the decoded content of a signed message. Every Kind except KindPolicy has a struct that implements it.
type Body interface {
	// Header returns the common header.
	Header() Head
	// kind returns the kind that bodies of this type must name in their header.
	kind() Kind
	// check returns the first rule that the body breaks.
	check() error
}
