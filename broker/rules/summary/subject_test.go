package summary

import (
	"bytes"
	"os"
	"reflect"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
)

// subjects has the subject of each kind's golden event. A stem is abridged to its first four characters.
var subjects = map[broker.EventKind]Subject{
	"RequestFiled":      {By: "alice", Person: "alice", Stem: "ooix"},
	"DecisionFiled":     {By: "bob", Stem: "ooix"},
	"RequestApproved":   {Stem: "ooix"},
	"RequestDenied":     {By: "gwen", Stem: "72tz"},
	"RequestWithdrawn":  {By: "alice", Stem: "aem7"},
	"RequestExpired":    {Stem: "ohdw"},
	"GrantOpened":       {By: "alice", Person: "alice", Stem: "ooix"},
	"GrantStarted":      {Stem: "6cpy"},
	"CertificateIssued": {Stem: "ooix"},
	"GrantAlerted":      {Stem: "o5rg"},
	"GrantLapsed":       {Stem: "qavk"},
	"GrantReturned":     {By: "alice", Stem: "ooix"},
	"GrantRevoked":      {By: "carol", Stem: "vget"},
	"GrantReviewed":     {By: "carol", Stem: "73hk"},

	"HostEnrolled":  {ByHost: "db1", Host: "db1"},
	"HostRenewed":   {ByHost: "web-1", Host: "web-1"},
	"HostReported":  {ByHost: "db1", Host: "db1"},
	"HostDropped":   {Host: "web-1"},
	"HostRemoved":   {By: "dave", Host: "db2"},
	"EntryReviewed": {By: "frank", Host: "db1", BreakglassID: "e-1@db1"},

	"RenewalAsked":     {By: "alice", Person: "alice"},
	"FactorEnrolled":   {By: "alice", Person: "alice"},
	"FactorReset":      {By: "dave", Person: "alice"},
	"KeysBlocked":      {By: "mallory", Person: "mallory"},
	"KeysUnblocked":    {By: "carol", Person: "alice"},
	"SubjectBlocked":   {By: "dave", Person: "max@corp"},
	"SubjectUnblocked": {By: "dave", Person: "yann@corp"},
	"StatementRefused": {By: "mallory", Person: "mallory"},
	"BudgetSpent":      {ByHost: "db1", Host: "db1"},
	"RefusalsSummed":   {By: "alice", Person: "alice"},

	"RevisionProposed":    {By: "dave"},
	"RevisionDeclined":    {By: "dave"},
	"BrokerAdded":         {By: "dave"},
	"BrokerRemoved":       {By: "dave"},
	"RulesRaised":         {By: "dave"},
	"EpochBegun":          {By: "dave"},
	"RecordArchived":      {By: "dave"},
	"AlertsAcknowledged":  {By: "frank"},
	"EligibilityReviewed": {By: "bob"},
	"DrillAnnounced":      {By: "dave"},
	"NotifyTested":        {By: "frank"},

	"PolicyAdopted":       {},
	"PolicyAnnounced":     {},
	"PolicyForked":        {},
	"RevisionSigned":      {},
	"ProviderKeysChanged": {},
	"FactorsResealed":     {},
	"DiskFilling":         {},
}

func goldenEvent(t *testing.T, kind broker.EventKind) event.Event {
	t.Helper()
	leaf, err := os.ReadFile("../fsm/testdata/events/" + string(kind) + ".json")
	if err != nil {
		t.Fatal(err)
	}
	e, err := event.Decode(bytes.TrimSpace(leaf))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestEveryKindOfEventHasASubjectAndADescription(t *testing.T) {
	for _, kind := range event.Kinds() {
		want, isListed := subjects[kind]
		if !isListed {
			t.Errorf("%s is new: add it to describe and to this test; see broker/rules/event/doc.go", kind)
			continue
		}
		e := goldenEvent(t, kind)
		got := SubjectOf(e)
		got.Stem = got.Stem[:min(len(got.Stem), 4)]
		if got != want {
			t.Errorf("%s: got %+v, want %+v", kind, got, want)
		}
		for _, field := range []string{"Person", "Host", "Request", "Grant"} {
			if got == (Subject{}) && reflect.ValueOf(e).Elem().FieldByName(field).IsValid() {
				t.Errorf("%s has the field %s, but SubjectOf ignores it", kind, field)
			}
		}
		if Of(e).What == string(kind) {
			t.Errorf("describe does not know %s", kind)
		}
	}
}

// Scripts and SIEM rules match these values of "what".
func TestActionNamesInEventSummariesMatchEarlierReleases(t *testing.T) {
	for kind, want := range map[broker.EventKind]string{"DecisionFiled": "approve", "RequestApproved": "approved",
		"RequestDenied": "denied", "RequestExpired": "expired", "GrantStarted": "started", "GrantLapsed": "lapsed",
		"GrantRevoked": "revoked", "GrantReviewed": "reviewed", "HostEnrolled": "joins"} {
		if got := Of(goldenEvent(t, kind)).What; got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}
