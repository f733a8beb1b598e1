// Package event defines the events of the audit log and their canonical encoding. An event is a decision of the state
// machine, and its encoding is a leaf of the Merkle tree. Rules is the version of the state machine's behaviour.
//
// The package makes no access decisions. Decode checks an event's form, but verifies no signatures. VerifyAhead checks
// signatures early to fill a cache, but does not report failures. The host's agent does not read events: it proves
// grants from their signed messages.
//
// Read event.go first, then kinds.go and encoding.go.
//
// # Common fields
//
// The kinds of events share these field names, so verifiers, indexes and lists find them by name:
//
//	Person   the user who acted
//	Of       the user whom the event is about
//	Host     the host that it is about
//	Request  the ID of the request that it is about
//	Grant    the ID of the grant that it is about; in GrantOpened, the whole grant
//	Checks   what the leader checked or observed
//	Proof    the signed message; a pointer if it may be absent
//
// # Adding a kind of event
//
// If you skip one of the numbered steps, a test in event, fsm, summary or audit/archive fails. Paths are below broker/.
//
//  1. Declare its type here. Embed Header first, and use the common fields.
//  2. List it in event/kinds.go.
//  3. Call addEvent where package fsm decides it, but only under rules that are not released yet. A broker stops at an
//     event that it does not know.
//  4. Apply it to the state in fsm/evolve.go. If it changes nothing, list it in fsm/kinds_test.go instead.
//  5. Describe it in summary/describe.go, and add its subject to summary/subject_test.go.
//  6. Make it happen in everyKind, in fsm/golden_test.go. Then write its golden files with
//     "go test ./broker/rules/fsm -run EveryKind -update" and "go test ./broker/auditor/archive -run EachKind -update".
//  7. Name it in the manual's dev/formats.md.
//
// If no existing command causes it:
//
//  1. Declare a CommandKind in fsm/command.go. Add a case there to commandKind if the command is a signed message, which
//     package statement defines, or to CommandOf if the leader makes it.
//  2. Add a case to decide in fsm/decide.go, and for a signed message to decideByKind.
//  3. State in fsm/urgency_test.go whether it works in an emergency. If it does, add it to fsm/urgency.go.
//
// The event is then replayed, indexed, listed, counted and exported. Anything more is optional:
//
//	it is about the user or host that acted      summary/subject.go; for a host, also Event.ByHost
//	it has an OCSF activity                      summary/ocsftype.go
//	it raises an alert                           alert/deployment.go
//	it belongs to a topic of notifications       server/notify/filter.go
//	hosts or the affected user are told          server/hoststream.go, server/personstream.go
//	its fields are verified without a replay     audit/eventcheck/check.go
//	brokers still need it after it is archived   audit/archive/carryover/kept.go
package event
