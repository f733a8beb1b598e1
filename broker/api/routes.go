package api

import (
	"math"
	"net/http"

	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
)

// Who is who may call a route.
type Who int

// All kinds of callers. The zero value admits nobody.
const (
	Nobody                   Who = iota
	Anyone                       // unknown; the answer is public, or the statement in the request proves its author
	Person                       // a person or machine, by a read proof with a listed key or a sign-in
	PersonConcerned              // a person, who sees only what concerns them
	PersonOrHost                 // a person by a read proof, or an enrolled host by its TLS key
	OperatorOrAuditor            // an operator or an auditor, by a read proof
	OperatorAuditorOrHost        // the same, or an enrolled host by its TLS key
	Broker                       // another broker of the current policy, by its TLS key
	OperatorAuditorOrSteward     // an operator, an auditor or a steward, by a read proof
	KeyHolder                    // anybody with a TLS key, who learns only about that key
	Host                         // an enrolled host by its TLS key
)

// String returns the caller's name.
func (w Who) String() string {
	switch w {
	case Anyone:
		return "anyone"
	case Person:
		return "person"
	case PersonConcerned:
		return "person concerned"
	case PersonOrHost:
		return "person or host"
	case OperatorOrAuditor:
		return "operator or auditor"
	case OperatorAuditorOrHost:
		return "operator, auditor or host"
	case Broker:
		return "broker"
	case OperatorAuditorOrSteward:
		return "operator, auditor or steward"
	case KeyHolder:
		return "key holder"
	case Host:
		return "host"
	default:
		return "nobody"
	}
}

// RouteName names a route. Package server maps these names to its handlers.
type RouteName string

// All routes.
const (
	RoutePolicy           RouteName = "policy"
	RouteStatements       RouteName = "statements"
	RouteWhoami           RouteName = "whoami"
	RouteRoles            RouteName = "roles"
	RouteRequests         RouteName = "requests"
	RouteRequest          RouteName = "request"
	RouteGrants           RouteName = "grants"
	RouteGrant            RouteName = "grant"
	RouteLogin            RouteName = "login"
	RouteInbox            RouteName = "inbox"
	RouteReviews          RouteName = "reviews"
	RouteEntries          RouteName = "entries"
	RouteBlockedKeys      RouteName = "blocked-keys"
	RouteBlockedSubjects  RouteName = "blocked-subjects"
	RouteSubjectsOf       RouteName = "subjects"
	RouteActivity         RouteName = "activity"
	RouteUnready          RouteName = "unready"
	RouteRenewals         RouteName = "renewals"
	RouteProposals        RouteName = "proposals"
	RouteHosts            RouteName = "hosts"
	RouteHostReports      RouteName = "standing"
	RouteAsk              RouteName = "ask"
	RouteWatch            RouteName = "watch"
	RouteHostWatch        RouteName = "host-watch"
	RouteHostStates       RouteName = "host-states"
	RoutePeerHostStates   RouteName = "peer host-states"
	RouteIdentityUse      RouteName = "identity-use"
	RouteKeyPipe          RouteName = "key-pipe"
	RouteCheckpoint       RouteName = "checkpoint"
	RouteTile             RouteName = "tile"
	RouteArchived         RouteName = "archived"
	RouteCarryover        RouteName = "carryover"
	RoutePeerCarryover    RouteName = "peer carryover"
	RoutePeerTile         RouteName = "peer tile"
	RoutePeerHistory      RouteName = "peer history"
	RouteCluster          RouteName = "cluster"
	RouteHealth           RouteName = "health"
	RouteAlerts           RouteName = "alerts"
	RouteEligibility      RouteName = "eligibility"
	RouteEventsFor        RouteName = "events-for"
	RouteRevocation       RouteName = "revocation"
	RouteEarlier          RouteName = "earlier"
	RouteEventsOf         RouteName = "events-of"
	RouteDeliveries       RouteName = "deliveries"
	RoutePeerDeliveries   RouteName = "peer deliveries"
	RoutePeerIndex        RouteName = "peer index"
	RoutePeerEvents       RouteName = "peer events"
	RoutePeerSum          RouteName = "peer sum"
	RoutePeerSeed         RouteName = "peer seed"
	RoutePeerProviderKeys RouteName = "peer provider-keys"
	RoutePeerStatus       RouteName = "peer status"
	RoutePutPiece         RouteName = "put piece"
	RouteRecordings       RouteName = "recordings"
	RoutePieces           RouteName = "pieces"
	RoutePeerPutPiece     RouteName = "peer put piece"
	RoutePeerRecordings   RouteName = "peer recordings"
	RoutePeerPieces       RouteName = "peer pieces"
	RoutePeerJournals     RouteName = "peer journals"
	RoutePeerJournal      RouteName = "peer journal"
)

// Route is one route of a broker's API.
type Route struct {
	Name    RouteName
	Method  string
	Path    string   // a net/http.ServeMux pattern without the method
	Query   []string // the parameters it takes, each at most once; any other is refused
	Who     Who
	MaxBody int64 // bytes; 0 means a body is refused
	Doc     string
}

// Largest bodies of POST /v1/statements in bytes: a proof with the largest payload, and one with the largest policy.
const (
	MaxStatementBody = 96 << 10
	MaxPolicyBody    = statement.MaxProof
)

// Routes returns all routes. A broker answers no other.
func Routes() []Route {
	return []Route{
		{RoutePolicy, http.MethodGet, "/v1/policy", []string{"after"}, Anyone, 0,
			"the signed policy chain, revisions greater than after"},
		{RouteStatements, http.MethodPost, "/v1/statements", nil, Anyone, MaxPolicyBody,
			"files one signed statement; the proof says who signed it"},
		{RouteWhoami, http.MethodGet, "/v1/whoami", nil, Person, 0, "who the caller is in the current policy"},
		{RouteRoles, http.MethodGet, "/v1/roles", nil, Person, 0, "the roles, what they reach, and who approves them"},
		{RouteRequests, http.MethodGet, "/v1/requests", []string{"all"}, PersonConcerned, 0,
			"requests the caller made or may decide; all=true also ended ones"},
		{RouteRequest, http.MethodGet, "/v1/requests/{id}", nil, PersonConcerned, 0,
			"one request, by any unambiguous prefix of its id"},
		{RouteGrants, http.MethodGet, "/v1/grants", []string{"all"}, PersonConcerned, 0,
			"grants that concern the caller; all=true also ended ones"},
		{RouteGrant, http.MethodGet, "/v1/grants/{id}", nil, PersonConcerned, 0,
			"one grant; for its holder with certificates"},
		{RouteActivity, http.MethodGet, "/v1/activity/{id}", []string{"after"}, PersonConcerned, 0,
			"what hosts reported of one grant, by its whole id: logins, commands, leftovers; those after an event"},
		{RouteUnready, http.MethodGet, "/v1/unready/{id}", nil, PersonConcerned, 0,
			"the hosts of one request that only observe, would refuse its grant, or have findings"},
		{RouteLogin, http.MethodGet, "/v1/login/{hash}/{host}", nil, Anyone, 0,
			"whether a grant still opens a host, for whoever knows the whole hash of its request"},
		{RouteInbox, http.MethodGet, "/v1/inbox", nil, PersonConcerned, 0, "requests the caller can decide now"},
		{RouteReviews, http.MethodGet, "/v1/reviews", nil, PersonConcerned, 0,
			"emergency grants that nobody has looked at and whose review the caller may close; all for auditors"},
		{RouteEntries, http.MethodGet, "/v1/entries", []string{"after"}, OperatorAuditorOrSteward, 0,
			"who entered a host by break-glass or at its console, until somebody reviewed it: those after an event"},
		{RouteRenewals, http.MethodGet, "/v1/renewals", nil, PersonConcerned, 0,
			"requests for a later end of an eligibility: the caller's own; all for stewards"},
		{RouteProposals, http.MethodGet, "/v1/proposals", nil, OperatorAuditorOrSteward, 0,
			"the policy revision that waits for stewards' signatures"},
		{RouteBlockedKeys, http.MethodGet, "/v1/blocked-keys", nil, PersonConcerned, 0,
			"blocked keys: the caller's own; all for operators, auditors and stewards"},
		{RouteBlockedSubjects, http.MethodGet, "/v1/blocked-subjects", nil, OperatorAuditorOrSteward, 0,
			"the subjects and machines whose sign-ins are refused"},
		{RouteSubjectsOf, http.MethodGet, "/v1/subjects/{person}", nil, OperatorAuditorOrSteward, 0,
			"the subjects that signed the latest statements under a name"},
		{RouteHosts, http.MethodGet, "/v1/hosts", []string{"after", "dropped"}, Person, 0,
			"the enrolled hosts with their enrolment proofs; none for somebody from a directory who has no rights"},
		{RouteHostReports, http.MethodGet, "/v1/standing", []string{"after", "host"}, OperatorAuditorOrSteward, 0,
			"what hosts reported of their readiness, and of what is privileged there without a grant: those after a name, or one"},
		{RouteAsk, http.MethodGet, "/v1/asks/{code}", nil, PersonConcerned, 0,
			"what the caller asked for on a host, by the code that was shown there"},
		{RouteWatch, http.MethodGet, "/v1/watch", []string{"after"}, PersonOrHost, 0,
			"a stream of frames after an index"},
		{RouteHostWatch, http.MethodPost, "/v1/host-watch", []string{"after"}, Host, math.MaxInt64,
			"the same for a host, which sends its state in the body for as long as the stream is open"},
		{RouteHostStates, http.MethodGet, "/v1/host-states", []string{"host"}, OperatorAuditorOrSteward, 0,
			"whether hosts would start a grant now, by their own word to any broker: all, or one with all it found"},
		{RouteIdentityUse, http.MethodPost, "/v1/identity-use", nil, KeyHolder, 0,
			"whether a host with the caller's TLS key has a stream here; such a stream is told so and ended"},
		{RouteKeyPipe, http.MethodPost, "/v1/key-pipe/{issuer}", nil, Host, 0,
			"upgrades the connection to a pipe to the address of an issuer's keys, through which the host speaks TLS"},
		{RouteCheckpoint, http.MethodGet, "/v1/checkpoint", nil, OperatorAuditorOrHost, 0,
			"the newest signed checkpoint of this broker's record"},
		{RouteTile, http.MethodGet, "/v1/tile/{path...}", nil, OperatorAuditorOrHost, 0,
			"a tile of the record; bundles of events not for hosts"},
		{RouteArchived, http.MethodGet, "/v1/archived", nil, OperatorOrAuditor, 0,
			"from which event on this broker holds the record, and the operator's statement about those before"},
		{RouteCarryover, http.MethodGet, "/v1/carryover", nil, OperatorOrAuditor, 0,
			"what this broker keeps in place of the archived events, as a gzip file"},
		{RouteCluster, http.MethodGet, "/v1/cluster", nil, OperatorAuditorOrSteward, 0,
			"the brokers: who leads, who votes, who answers, and how far behind"},
		{RouteHealth, http.MethodGet, "/healthz", nil, Anyone, 0, "whether this broker can answer"},
		{RouteAlerts, http.MethodGet, "/v1/alerts", []string{"after", "all"}, OperatorOrAuditor, 0,
			"open alerts after an id; all=true also acknowledged ones"},
		{RouteEligibility, http.MethodGet, "/v1/eligibility/{role}", nil, PersonConcerned, 0,
			"who is eligible for a role and used it: for its reviewers, and operators, auditors and stewards"},
		{RouteEventsOf, http.MethodGet, "/v1/events-of/{person}", []string{"from"}, OperatorOrAuditor, 0,
			"the indexes of the events by or about a person"},
		{RouteEventsFor, http.MethodGet, "/v1/events-for",
			[]string{"person", "host", "role", "id", "since", "until", "first", "end", "keys", "from"}, OperatorOrAuditor, 0,
			"the indexes of the events that an auditor's question needs"},
		{RouteRevocation, http.MethodGet, "/v1/revocations/{id}", nil, PersonConcerned, 0, "why a grant was revoked"},
		{RouteEarlier, http.MethodGet, "/v1/earlier/{id}", nil, PersonConcerned, 0,
			"the last grants of a request's person under its role; for who may decide it, operators and auditors"},
		{RouteDeliveries, http.MethodGet, "/v1/deliveries", nil, OperatorOrAuditor, 0,
			"how far the leader has served each address of broker.yaml"},
		{RoutePutPiece, http.MethodPost, "/v1/pieces", nil, Host, recording.MaxPiece,
			"stores a piece of the calling host's recordings on two disks"},
		{RouteRecordings, http.MethodGet, "/v1/recordings", []string{"grant", "host", "from", "to", "after"},
			OperatorOrAuditor, 0, "the recordings of a grant, a host or a period that any broker has: those after one"},
		{RoutePieces, http.MethodGet, "/v1/pieces/{recording...}", []string{"number", "sum"}, OperatorOrAuditor, 0,
			"the pieces of one recording that any broker has: those after one"},

		// Brokers call each other on these.
		{RoutePeerHostStates, http.MethodGet, "/v1/peer/host-states", []string{"hosts"}, Broker, 0,
			"the states that hosts sent to this broker: those of some, or of all"},
		{RoutePeerDeliveries, http.MethodGet, "/v1/peer/deliveries", nil, Broker, 0,
			"how far each address of broker.yaml is served, as this broker knows it"},
		{RoutePeerIndex, http.MethodGet, "/v1/peer/index", nil, Broker, 0,
			"how many events there are; only from the broker that leads"},
		{RoutePeerEvents, http.MethodGet, "/v1/peer/events", []string{"from"}, Broker, 0,
			"committed events from an index on, as this broker has them"},
		{RoutePeerSum, http.MethodGet, "/v1/peer/sum", []string{"of"}, Broker, 0,
			"the sum of the first so many events"},
		{RoutePeerCarryover, http.MethodGet, "/v1/peer/carryover", nil, Broker, 0,
			"what this broker keeps in place of the archived events"},
		{RoutePeerTile, http.MethodGet, "/v1/peer/tile/{path...}", nil, Broker, 0,
			"a tile of hashes, if this broker has it"},
		{RoutePeerHistory, http.MethodGet, "/v1/peer/history", []string{"first"}, Broker, 0,
			"what the rules for alerts remember, for a broker that has no events before an index"},
		{RoutePeerSeed, http.MethodGet, "/v1/peer/seed/{person}", nil, Broker, 0,
			"a person's seed, sealed again to the brokers of the policy"},
		{RoutePeerProviderKeys, http.MethodGet, "/v1/peer/keys/{issuer}", []string{"issued"}, Broker, 0,
			"has the leader fetch an issuer's keys, for a token of that time whose key is unknown"},
		{RoutePeerStatus, http.MethodGet, "/v1/peer/status", []string{"after"}, Broker, 0,
			"how this broker is, by its own word"},
		{RoutePeerPutPiece, http.MethodPost, "/v1/peer/pieces", nil, Broker, recording.MaxPiece,
			"stores the second copy of a piece"},
		{RoutePeerRecordings, http.MethodGet, "/v1/peer/recordings", []string{"grant", "host", "from", "to", "after"},
			Broker, 0, "the recordings that this broker has"},
		{RoutePeerPieces, http.MethodGet, "/v1/peer/pieces/{recording...}", []string{"number", "sum"}, Broker, 0,
			"the pieces of one recording that this broker has"},
		{RoutePeerJournals, http.MethodGet, "/v1/peer/journals", nil, Broker, 0,
			"the journals in which this broker notes its pieces, with their sizes"},
		{RoutePeerJournal, http.MethodGet, "/v1/peer/journals/{name}", []string{"offset"}, Broker, 0,
			"the pieces that one of them names, from an offset on"},
	}
}

// Headers that carry a read's proof: base64 of a JSON proof.
const (
	HeaderProof   = "PIM-Proof"   // a read statement, signed by the person's key or the session's
	HeaderSession = "PIM-Session" // the session statement whose key signed the read, when one did
)

// HeaderPassed says that another broker forwarded the request, because it does not lead. It gives no rights, and the
// request is not forwarded again.
const HeaderPassed = "PIM-Passed"

// HeaderLeader is the address of the leader, in an answer that was forwarded. A person's client asks there next.
const HeaderLeader = "PIM-Leader"

// HeaderRules is the newest rules that the caller's build knows. Answers leave out what came with later ones.
const HeaderRules = "PIM-Rules"

// HeaderSource is the address that a forwarded request came from, by the word of the broker that forwarded it. It
// counts only on a connection of a broker in the policy.
const HeaderSource = "PIM-Source"

// The largest decoded proofs in headers, in bytes. A session has room for a token of statement.MaxToken.
const (
	MaxHeaderProof   = 12 << 10
	MaxHeaderSession = 28 << 10
)
