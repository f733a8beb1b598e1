package link

import (
	"github.com/go-json-experiment/json/jsontext"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Version is the protocol version. Both ends ship in one package, so their versions differ only during an upgrade.
const Version = 2

// Op is an operation that the agent requests from the uplink.
type Op string

// The operations. Each comment describes the uplink's answer, by the Kind of its messages.
const (
	OpOpen               Op = "open"                // Done with a session, which lasts as long as this connection
	OpSubmit             Op = "submit"              // Done with the message's index in the audit log
	OpPutPiece           Op = "put-piece"           // Done once the brokers have the recording chunk
	OpPolicies           Op = "policies"            // Done with a list of proofs
	OpUnverifiedPolicies Op = "unverified-policies" // an Item with such a list for each address that answers, then Done
	OpPoliciesAt         Op = "policies-at"         // Done with such a list from the route's address; it needs no session
	OpMail               Op = "mail"                // Done with the encrypted content of a mailbox
	OpReply              Op = "reply"               // Done once the mailbox has the reply
	OpClaimIdentity      Op = "claim-identity"      // Done with whether the identity was in use
	OpAuditLog           Op = "record"              // Done with a file of the audit log
	OpAuditLogOnce       Op = "record-once"         // the same, but no broker is asked twice
	OpHealth             Op = "health"              // Done
	OpWatch              Op = "watch"               // Done, then an Item per frame; the agent sends state lines
	OpKeyPipe            Op = "key-pipe"            // Done, then an identity provider's raw bytes
	OpMetrics            Op = "metrics"             // an Ask for each request; the port is open as long as this connection
)

// Call is the first message of a connection, in JSON.
type Call struct {
	Version int    `json:"version"`
	Op      Op     `json:"op"`
	Session string `json:"session,omitzero"` // from OpOpen
	Proxy   string `json:"proxy,omitzero"`   // from Uplink; OpOpen and OpPoliciesAt use it

	Route     Route           `json:"route,omitzero"`     // OpOpen, OpPoliciesAt
	Identity  statement.Key   `json:"identity,omitzero"`  // OpOpen; if empty, no client key is presented
	Statement statement.Proof `json:"statement,omitzero"` // OpSubmit
	After     *uint64         `json:"after,omitzero"`     // a policy revision, or for OpWatch an audit log index
	Path      string          `json:"path,omitzero"`      // OpAuditLog, OpAuditLogOnce
	Endpoint  Endpoint        `json:"endpoint,omitzero"`  // OpMetrics

	Issuer statement.IssuerName `json:"issuer,omitzero"` // OpKeyPipe
	Piece  jsontext.Value       `json:"piece,omitzero"`  // OpPutPiece

	Mailbox statement.Hash `json:"mailbox,omitzero"` // OpMail, OpReply
	Reply   []byte         `json:"reply,omitzero"`   // OpReply
}

// Route says which brokers to call.
type Route struct {
	Brokers map[statement.BrokerName]policy.Broker `json:"brokers"`

	Address string         `json:"address,omitzero"` // dial only this host:port; the brokers' keys are still checked
	Skip    int            `json:"skip,omitzero"`    // how many brokers to skip, because the host refused them
	Blocks  statement.Hash `json:"blocks,omitzero"`  // the digest of the keys that the host refuses
	Newest  statement.Hash `json:"newest,omitzero"`  // the hash of the host's newest policy revision
}

// Size limits for message bodies, in bytes. The limit for a frame is watch.MaxFrame.
const (
	maxShort    = 16 << 10 // a Failure, a session, an index, a hash
	maxTile     = 64 << 10 // a checkpoint, or a tile of hashes; hosts read no events
	maxPolicies = 64 << 20 // a chain of policies
)
