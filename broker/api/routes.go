package api

import (
	"math"
	"strings"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// Who is the kind of caller that may use a route.
type Who string

// The kinds of callers. Users authenticate with a signed read request. The zero value admits nobody.
const (
	Nobody Who = ""
	// No authentication, because the response is public or the request body is signed.
	Anyone                   Who = "anyone"
	Person                   Who = "person"           // a user or workload identity, authenticated by a key in the policy or by SSO
	PersonConcerned          Who = "person concerned" // a user, who sees only what concerns them
	OperatorOrAuditor        Who = "operator or auditor"
	OperatorAuditorOrHost    Who = "operator, auditor or host" // an enrolled host is identified by its TLS key
	Broker                   Who = "broker"                    // another broker in the current policy, authenticated by its TLS key
	OperatorAuditorOrSteward Who = "operator, auditor or steward"
	KeyHolder                Who = "key holder" // any caller with a TLS client key; the response is only about that key
	Host                     Who = "host"       // an enrolled host, authenticated by its TLS key
	OperatorOrSteward        Who = "operator or steward"
)

// Route is one route of a broker's API.
type Route struct {
	Pattern string   // the method and path, as for net/http.ServeMux; package server maps it to a handler
	Query   []string // the allowed query parameters; unknown or repeated parameters are refused
	Who     Who
	MaxBody int64 // bytes; 0 means a body is refused
	Doc     string
}

// Method returns the method of the route's pattern.
func (r Route) Method() string { return strings.Fields(r.Pattern)[0] }

// Path returns the route's pattern without the method.
func (r Route) Path() string { return strings.Fields(r.Pattern)[1] }

// Size limits for the body of POST /v1/statements in bytes, for an ordinary signed message and for a policy.
const (
	MaxStatementBody = 96 << 10
	MaxPolicyBody    = statement.MaxProof
)

// Routes returns every route that a broker serves.
func Routes() []Route {
	return []Route{
		{"GET /v1/policy", []string{"after"}, Anyone, 0,
			"the signed policy revisions after a given one; if the policy is private, only for a user, a host, or with HeaderKnows"},
		{"POST /v1/statements", nil, Anyone, MaxPolicyBody,
			"submits one signed message; its signature identifies the caller"},
		{"GET /v1/whoami", nil, Person, 0, "who the caller is in the current policy"},
		{"GET /v1/roles", []string{"hosts"}, Person, 0,
			"the roles, what they reach (unless hosts=false), and who approves them"},
		{"GET /v1/requests", []string{"all", "only", "related"}, PersonConcerned, 0,
			"requests that concern the caller; all=true includes ended ones; only=own, only=unreviewed or related=ID narrows the list"},
		{"GET /v1/requests/{id}", nil, PersonConcerned, 0,
			"one request, by any unambiguous prefix of its id"},
		{"GET /v1/grants", []string{"all", "only"}, PersonConcerned, 0,
			"grants that concern the caller; all=true includes ended ones; only=own or only=unreviewed narrows the list"},
		{"GET /v1/grants/{id}", nil, PersonConcerned, 0,
			"one grant, with its certificates if the caller holds it"},
		{"GET /v1/activity/{id}", []string{"after", "ends"}, PersonConcerned, 0,
			"the logins, commands and changes left behind that hosts reported for one grant, by its full id, after an event; " +
				"ends=false leaves out their reports of its end"},
		{"GET /v1/unready/{id}", nil, PersonConcerned, 0,
			"the hosts of one request that are in observe mode, would refuse its grant, or have findings"},
		{"GET /v1/login/{hash}/{host}", nil, Anyone, 0,
			"whether a grant still gives access to a host, for any caller who knows the full hash of its request"},
		{"GET /v1/inbox", nil, PersonConcerned, 0, "requests the caller can decide now"},
		{"GET /v1/reviews", nil, PersonConcerned, 0,
			"unreviewed emergency grants that the caller may review; auditors see all"},
		{"GET /v1/entries", []string{"after"}, OperatorAuditorOrSteward, 0,
			"unreviewed break-glass and console sessions, after an event"},
		{"GET /v1/renewals", nil, PersonConcerned, 0,
			"the caller's requests to renew an eligibility; stewards see all"},
		{"GET /v1/proposals", nil, OperatorAuditorOrSteward, 0,
			"the policy revision that is waiting for stewards' signatures"},
		{"GET /v1/blocked-keys", nil, PersonConcerned, 0,
			"the caller's blocked keys; operators, auditors and stewards see all"},
		{"GET /v1/blocked-subjects", nil, OperatorAuditorOrSteward, 0,
			"the blocked SSO users and workload identities"},
		{"GET /v1/subjects/{person}", nil, OperatorAuditorOrSteward, 0,
			"the SSO subjects that most recently signed messages under a user name; blockers may ask too"},
		{"GET /v1/hosts", []string{"after", "dropped"}, Person, 0,
			"the enrolled hosts with their enrolment proofs; empty for an SSO user who has no rights"},
		{"GET /v1/host-search", []string{"q"}, Person, 0,
			"the enrolled hosts that match a filter, and which hosts have changed"},
		{"GET /v1/standing", []string{"after", "host"}, OperatorAuditorOrSteward, 0,
			"the readiness and standing privileges that hosts reported: for the hosts after a name, or for one host"},
		{"PUT /v1/mailboxes/{id}", []string{"expires", "once"}, OperatorOrSteward, maxMailBody,
			"creates a mailbox on this broker with an encrypted letter, or replaces the letter; with once=true, the reply erases it"},
		{"GET /v1/mailboxes/{id}", nil, Anyone, 0,
			"the encrypted letter and reply in a mailbox, for any caller who knows its ID"},
		{"POST /v1/mailboxes/{id}/reply", nil, Anyone, maxMailBody,
			"stores the one encrypted reply of a mailbox, for any caller who knows its ID"},
		{"GET /v1/asks/{code}", nil, PersonConcerned, 0,
			"the request that the caller started on a host, by the code that was shown there"},
		{"GET /v1/watch", []string{"after"}, PersonConcerned, 0,
			"a stream of the events that concern the caller, after an index"},
		{"POST /v1/host-watch", []string{"after"}, Host, math.MaxInt64,
			"the watch stream for a host, which sends its state in the body for as long as the stream is open"},
		{"GET /v1/host-states", []string{"host"}, OperatorAuditorOrSteward, 0,
			"whether hosts would start a grant now, as they reported to any broker: all hosts, up to 200 named ones, or one with all its findings"},
		{"POST /v1/identity-use", nil, KeyHolder, 0,
			"whether a host with the caller's TLS key has a stream open here; that stream is notified and closed"},
		{"POST /v1/key-pipe/{issuer}", nil, Host, 0,
			"upgrades the connection to a tunnel to an identity provider's key server, through which the host speaks TLS"},
		{"GET /v1/checkpoint", nil, OperatorAuditorOrHost, 0,
			"the newest signed checkpoint of this broker's audit log"},
		{"GET /v1/tile/{path...}", nil, OperatorAuditorOrHost, 0,
			"a tile of the audit log; hosts cannot read bundles of events"},
		{"GET /v1/archived", nil, OperatorOrAuditor, 0,
			"the first event that this broker still holds, and the operator's signed message about the archived ones"},
		{"GET /v1/carryover", nil, OperatorOrAuditor, 0,
			"this broker's archive snapshot, as a gzip file"},
		{"GET /v1/cluster", []string{"links"}, OperatorAuditorOrSteward, 0,
			"the brokers: which one is the leader, which vote, which answer, and how far behind each one is"},
		{"GET /v1/setup", nil, Anyone, 0, "this broker's name, public keys and disk ID, and whether it has a deployment"},
		{"GET /healthz", nil, Anyone, 0, "whether this broker can answer"},
		{"GET /v1/alerts", []string{"after", "all"}, OperatorOrAuditor, 0,
			"open alerts after an id; all=true includes acknowledged ones"},
		{"GET /v1/eligibility/{role}", nil, PersonConcerned, 0,
			"who is eligible for a role and who used it; for its reviewers, operators, auditors and stewards"},
		{"GET /v1/events-for",
			[]string{"person", "host", "role", "id", "since", "until", "first", "end", "keys", "hosts", "from"}, OperatorOrAuditor, 0,
			"the indexes of the events that an audit query needs"},
		{"GET /v1/revocations/{id}", nil, PersonConcerned, 0, "why a grant was revoked"},
		{"GET /v1/early-ends", []string{"grant"}, PersonConcerned, 0,
			"the ended grants that some host has not confirmed; or, for one grant by its full id, which hosts have"},
		{"GET /v1/earlier/{id}", nil, PersonConcerned, 0,
			"the requester's previous grants of the same role; for the request's approvers, operators and auditors"},
		{"GET /v1/past-requests", nil, PersonConcerned, 0,
			"the caller's own latest requests, from the audit log"},
		{"GET /v1/deliveries", nil, OperatorOrAuditor, 0,
			"the leader's delivery progress for each notification destination in broker.yaml"},
		{"POST /v1/pieces", nil, Host, recording.MaxChunk,
			"stores a chunk of the calling host's recordings on two disks"},
		{"GET /v1/recordings", []string{"grant", "host", "from", "to", "after"},
			OperatorOrAuditor, 0, "the recordings of a grant, a host or a period, from all brokers, after a given recording"},
		{"GET /v1/pieces/{recording...}", []string{"number", "sum"}, OperatorOrAuditor, 0,
			"the chunks of one recording, from all brokers, after a given chunk"},

		// Brokers use the following routes to call each other.
		{"GET /v1/peer/host-states", []string{"hosts"}, Broker, 0,
			"the states that some or all hosts sent to this broker"},
		{"GET /v1/peer/deliveries", nil, Broker, 0,
			"the delivery progress for each notification destination in broker.yaml, as known to this broker"},
		{"GET /v1/peer/index", nil, Broker, 0,
			"the number of events; only the leader answers"},
		{"GET /v1/peer/events", []string{"from"}, Broker, 0,
			"this broker's committed events, starting at an index"},
		{"GET /v1/peer/sum", []string{"of"}, Broker, 0,
			"the checksum of a given number of events from the start of the audit log"},
		{"GET /v1/peer/carryover", nil, Broker, 0,
			"this broker's archive snapshot"},
		{"GET /v1/peer/tile/{path...}", nil, Broker, 0,
			"a tile of hashes, if this broker has it"},
		{"GET /v1/peer/history", []string{"first"}, Broker, 0,
			"the state of the alert rules, for a broker that has no events before an index"},
		{"GET /v1/peer/seed/{person}", nil, Broker, 0,
			"a user's TOTP secret, encrypted again for the brokers in the policy"},
		{"GET /v1/peer/keys/{issuer}", []string{"issued"}, Broker, 0,
			"makes the leader fetch an identity provider's keys, for a token issued at that time with an unknown key"},
		{"GET /v1/peer/status", []string{"after", "links"}, Broker, 0,
			"this broker's own report of its status; with links, the brokers that it can connect to"},
		{"POST /v1/peer/pieces", nil, Broker, recording.MaxChunk,
			"stores the second copy of a chunk"},
		{"GET /v1/peer/recordings", []string{"grant", "host", "from", "to", "after"},
			Broker, 0, "the recordings that this broker has"},
		{"GET /v1/peer/pieces/{recording...}", []string{"number", "sum"}, Broker, 0,
			"this broker's chunks of one recording"},
		{"GET /v1/peer/journals", nil, Broker, 0,
			"the journals in which this broker lists its chunks, with their sizes"},
		{"GET /v1/peer/journals/{name}", []string{"offset"}, Broker, 0,
			"the chunks that one journal lists, starting at an offset"},
	}
}

// The HTTP headers that authenticate a user's read request. Each holds a signed message (statement.Proof) as
// base64-encoded JSON.
const (
	HeaderProof   = "PIM-Proof"   // a statement.Read, signed with the user's key or a session key
	HeaderSession = "PIM-Session" // the signed message that authorises the session key, if one is used
)

// HeaderPassed marks a request that a follower has forwarded to the leader. It gives no rights, and only stops the
// request from being forwarded again.
const HeaderPassed = "PIM-Passed"

// HeaderLeader has the leader's address in the response to a forwarded request that the leader accepted. A user's
// client tries that address next.
const HeaderLeader = "PIM-Leader"

// HeaderRules is the newest rules version that the caller supports. A broker of release 0.7.0 leaves fields and
// grants out of its answers to a caller that does not send it.
const HeaderRules = "PIM-Rules"

// HeaderSource is the address that a forwarded request came from, as reported by the broker that forwarded it. It is
// trusted only on a connection from a broker in the policy.
const HeaderSource = "PIM-Source"

// Size limits for the decoded proofs in headers, in bytes. The session limit allows for an SSO token of
// statement.MaxToken bytes.
const (
	MaxHeaderProof   = 12 << 10
	MaxHeaderSession = 28 << 10
)
