package event

import (
	"fmt"
	"reflect"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// kinds lists every kind of event, with the kind of signed message in its Proof. The name of each type is the "kind" in
// the audit log, so it must never change.
var kinds = map[Event]statement.Kind{
	new(RequestFiled):     statement.KindRequest,
	new(DecisionFiled):    statement.KindDecision,
	new(RequestApproved):  unsigned,
	new(RequestDenied):    unsigned,
	new(RequestWithdrawn): statement.KindEnd,
	new(RequestExpired):   unsigned,

	new(GrantOpened):       unsigned,
	new(GrantStarted):      unsigned,
	new(CertificateIssued): statement.KindCertificate,
	new(GrantAlerted):      unsigned,
	new(GrantReturned):     statement.KindEnd,
	new(GrantRevoked):      statement.KindEnd,
	new(GrantLapsed):       unsigned,
	new(GrantReviewed):     statement.KindReview,

	new(PolicyAdopted):       statement.KindPolicy,
	new(PolicyAnnounced):     statement.KindPolicy,
	new(PolicyForked):        statement.KindPolicy,
	new(RevisionProposed):    statement.KindPolicy,
	new(RevisionSigned):      statement.KindPolicy,
	new(RevisionDeclined):    statement.KindDecision,
	new(ProviderKeysChanged): unsigned,

	new(HostEnrolled):   statement.KindEnrolment,
	new(HostRenewed):    statement.KindEnrolment,
	new(HostReported):   statement.KindReport,
	new(HostDropped):    unsigned,
	new(HostRemoved):    statement.KindRemoval,
	new(EntryReviewed):  statement.KindReview,
	new(DrillAnnounced): statement.KindDrill,

	new(RenewalAsked):        statement.KindRenewal,
	new(EligibilityReviewed): statement.KindAttestation,
	new(FactorEnrolled):      statement.KindFactor,
	new(FactorReset):         statement.KindFactor,
	new(FactorsResealed):     unsigned,
	new(KeysBlocked):         statement.KindBlock,
	new(KeysUnblocked):       statement.KindBlock,
	new(SubjectBlocked):      statement.KindSubjectBlock,
	new(SubjectUnblocked):    statement.KindSubjectBlock,

	new(BrokerAdded):        statement.KindCluster,
	new(BrokerRemoved):      statement.KindCluster,
	new(RulesRaised):        statement.KindCluster,
	new(EpochBegun):         statement.KindRestore,
	new(DiskFilling):        unsigned,
	new(RecordArchived):     statement.KindArchive,
	new(AlertsAcknowledged): statement.KindAcknowledgement,
	new(NotifyTested):       statement.KindNotifyTest,

	new(StatementRefused): anyMessage,
	new(BudgetSpent):      unsigned,
	new(RefusalsSummed):   unsigned,
}

const (
	unsigned   statement.Kind = ""
	anyMessage statement.Kind = "any" // the event can hold any kind of signed message, and has a field that says which
)

// description holds the metadata of one event type: which kind of signed message it carries, and where its struct
// fields are.
type description struct {
	message statement.Kind
	// The index of each field by name, for reflect.Value.FieldByIndex. FieldByName would be too slow to call for every
	// event.
	fields map[string][]int
}

// structTypes and descriptions are built on first use to keep startup fast, because ssh runs pim-ssh before each
// connection.
var structTypes = sync.OnceValue(func() map[broker.EventKind]reflect.Type {
	byName := map[broker.EventKind]reflect.Type{}
	for e := range kinds {
		byName[kindOf(e)] = reflect.TypeOf(e).Elem()
	}
	return byName
})

var descriptions = sync.OnceValue(func() map[reflect.Type]description {
	byType := map[reflect.Type]description{}
	for e, message := range kinds {
		pointer := reflect.TypeOf(e)
		fields := map[string][]int{}
		for _, field := range reflect.VisibleFields(pointer.Elem()) {
			fields[field.Name] = field.Index
		}
		byType[pointer] = description{message, fields}
	}
	return byType
})

// descriptionOf returns the description of an event's type, or the zero description if e is nil.
func descriptionOf(e Event) description { return descriptions()[reflect.TypeOf(e)] }

func kindOf(e Event) broker.EventKind { return broker.EventKind(reflect.TypeOf(e).Elem().Name()) }

// Kinds returns all kinds of events.
func Kinds() []broker.EventKind { return lists.SortedKeys(structTypes()) }

func newEvent(kind broker.EventKind) (Event, error) {
	structType, isKnown := structTypes()[kind]
	if !isKnown {
		return nil, fmt.Errorf("event kind %.40q: %w", kind, ErrUnknownVersion)
	}
	return reflect.New(structType).Interface().(Event), nil
}

// Field returns an event's field by name, or the zero value if the event has no field of that name and type. Use it for
// the fields that mean the same in every kind of event, which the package comment lists.
func Field[T any](e Event, name string) T {
	value, _ := findField[T](e, name)
	return value
}

func findField[T any](e Event, name string) (none T, found bool) {
	index, found := descriptionOf(e).fields[name]
	if !found {
		return none, false
	}
	return reflect.TypeAssert[T](reflect.ValueOf(e).Elem().FieldByIndex(index))
}

// ProofOf returns the signed message in an event, if any. An event has no signed message if it was caused by the
// previous event, by the passage of time, or by the leader's own command.
func ProofOf(e Event) (statement.Proof, bool) {
	if optional := Field[*statement.Proof](e, "Proof"); optional != nil {
		return *optional, true
	}
	return findField[statement.Proof](e, "Proof")
}

// HasPolicy reports whether an event's proof is a policy revision instead of a message.
func HasPolicy(e Event) bool { return descriptionOf(e).message == statement.KindPolicy }
