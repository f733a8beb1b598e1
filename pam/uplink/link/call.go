package link

import (
	"encoding/json/jsontext"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Version is the protocol version. Both ends ship in one package, so their versions differ only during an upgrade.
const Version = 2

// Op is an operation that the agent requests from the uplink.
type Op string

// The operations. Unless a comment says otherwise, the uplink returns the result in one KindDone message.
const (
	OpOpen     Op = "open"      // returns a session ID for later calls, valid until this connection closes
	OpSubmit   Op = "submit"    // returns the signed message's index in the audit log
	OpPutChunk Op = "put-piece" // returns once the brokers have the recording chunk
	OpPolicies Op = "policies"  // returns a list of signed policy revisions
	// OpUnverifiedPolicies returns a KindItem with policy revisions for each address that answers, then KindDone.
	OpUnverifiedPolicies Op = "unverified-policies"
	OpPoliciesAt         Op = "policies-at"    // like OpPolicies, but asks the server at Route.Address, without a prior OpOpen
	OpMail               Op = "mail"           // returns the encrypted content of a mailbox
	OpReply              Op = "reply"          // stores this machine's reply in a join code's mailbox on the broker
	OpClaimIdentity      Op = "claim-identity" // returns whether this host's identity was already in use
	OpAuditLog           Op = "record"         // returns a file of the audit log
	OpAuditLogOnce       Op = "record-once"    // like OpAuditLog, but asks no broker twice
	OpHealth             Op = "health"         // succeeds if a broker is ready
	// OpWatch returns KindDone, then a KindItem for each frame. Meanwhile the agent sends its state, one line per
	// update.
	OpWatch   Op = "watch"
	OpKeyPipe Op = "key-pipe" // returns KindDone, then tunnels raw bytes to an identity provider
	// OpMetrics opens the metrics port for as long as this connection lasts. The uplink sends a KindAsk for each
	// scrape.
	OpMetrics Op = "metrics"
)

// Call is the first message of a connection, in JSON.
type Call struct {
	Version int    `json:"version"`
	Op      Op     `json:"op"`
	Session string `json:"session,omitzero"` // the session that OpOpen returned
	Proxy   string `json:"proxy,omitzero"`   // the HTTP proxy's URL, for OpOpen and OpPoliciesAt

	Route     Route           `json:"route,omitzero"`     // for OpOpen and OpPoliciesAt
	Identity  statement.Key   `json:"identity,omitzero"`  // the TLS client key for OpOpen; may be empty
	Statement statement.Proof `json:"statement,omitzero"` // the signed message for OpSubmit
	After     *uint64         `json:"after,omitzero"`     // start after this policy revision or, for OpWatch, this audit log index
	Path      string          `json:"path,omitzero"`      // the file for OpAuditLog and OpAuditLogOnce
	Endpoint  Endpoint        `json:"endpoint,omitzero"`  // where OpMetrics listens

	Issuer statement.IssuerName `json:"issuer,omitzero"` // the identity provider for OpKeyPipe
	Piece  jsontext.Value       `json:"piece,omitzero"`  // the recording chunk for OpPutChunk

	Mailbox statement.Hash `json:"mailbox,omitzero"` // for OpMail and OpReply
	Reply   []byte         `json:"reply,omitzero"`   // the encrypted reply for OpReply
}

// Route says which brokers to call.
type Route struct {
	Brokers map[statement.BrokerName]policy.Broker `json:"brokers"`

	Address string         `json:"address,omitzero"` // dial only this host:port; the brokers' keys are still checked
	Skip    int            `json:"skip,omitzero"`    // how many brokers to skip, because the host refused them, e.g. for a wrong clock
	Blocks  statement.Hash `json:"blocks,omitzero"`  // the digest of the keys that the host refuses
	Newest  statement.Hash `json:"newest,omitzero"`  // the hash of the host's newest policy revision
	Known   statement.Hash `json:"known,omitzero"`   // the hash of any revision, without which a private policy cannot be read
}

// Size limits for message bodies, in bytes. The limit for a frame is watch.MaxFrame.
const (
	maxShort    = 16 << 10 // for small bodies, such as a Failure, a session ID, an audit log index or a hash
	maxTile     = 64 << 10 // an audit log checkpoint, or a file (tile) of Merkle tree hashes; hosts never fetch the events themselves
	maxPolicies = 64 << 20 // a chain of policies
)
