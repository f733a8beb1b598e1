package model

// Reason is the short name of a refusal. If several rules are broken, the model names the first that it checks.
type Reason string

// OK means that nothing was refused.
const OK Reason = ""

// Reasons to refuse any signed message.
const (
	Malformed       Reason = "malformed"
	WrongKind       Reason = "wrong-kind"
	BadSignature    Reason = "bad-signature"
	OtherDeployment Reason = "other-deployment"
	UnknownRevision Reason = "unknown-revision"
	UnlistedKey     Reason = "unlisted-key"
	PasskeyMisused  Reason = "passkey-misused"
	MissingMFA      Reason = "missing-mfa"
)

// Reasons to refuse an SSO token.
const (
	UnknownIssuer Reason = "unknown-issuer"
	ForgedToken   Reason = "forged-token"
	UnboundToken  Reason = "unbound-token"
	WrongAudience Reason = "wrong-audience"
	WrongClaims   Reason = "wrong-claims"
	WrongName     Reason = "wrong-name"
	AccountTaken  Reason = "account-taken"
	TokenTime     Reason = "token-time"
)

// Reasons to refuse a revision.
const (
	NotNext          Reason = "not-next"
	UnsafePolicy     Reason = "unsafe-policy"
	TooFewStewards   Reason = "too-few-stewards"
	TooFewCustodians Reason = "too-few-custodians"
	InvalidStop      Reason = "invalid-stop"
)

// Reasons to refuse a grant proof.
const (
	UnknownRole      Reason = "unknown-role"
	NotEligible      Reason = "not-eligible"
	WrongScope       Reason = "wrong-scope"
	CommandRequired  Reason = "command-required"
	NoOwnAccount     Reason = "no-own-account"
	ForeignKey       Reason = "foreign-key"
	ReasonOrTicket   Reason = "reason-or-ticket"
	MissingTouch     Reason = "missing-touch"
	MissingSSO       Reason = "missing-sso"
	Denied           Reason = "denied"
	InvalidDecision  Reason = "invalid-decision"
	NoQuorum         Reason = "no-quorum"
	EmptyWindow      Reason = "empty-window"
	WrongCertificate Reason = "wrong-certificate"
)

// Reasons to refuse a login or a sudo run.
const (
	WrongHost     Reason = "wrong-host"
	BeforeHost    Reason = "before-host"
	BeforeRestore Reason = "before-restore"
	NotYet        Reason = "not-yet"
	Expired       Reason = "expired"
	PolicyExpired Reason = "policy-expired"
	WrongAccount  Reason = "wrong-account"
	WrongKey      Reason = "wrong-key"
	WrongCommand  Reason = "wrong-command"
)

// Reasons to refuse what an admin or a pool signed.
const (
	NotAdmin  Reason = "not-admin"
	NotInPool Reason = "not-in-pool"
)

// Reasons that depend on which messages a host has received; see HostView.
const (
	NoGrant         Reason = "no-grant"
	Ended           Reason = "ended"
	KeyBlocked      Reason = "key-blocked"
	HostRemoved     Reason = "host-removed"
	Forked          Reason = "forked"
	TooLongOffline  Reason = "too-long-offline"
	RolledBack      Reason = "rolled-back"
	RevisionUnseen  Reason = "revision-unseen"
	RevisionEarly   Reason = "revision-early"
	RevisionIgnored Reason = "revision-ignored"
)
