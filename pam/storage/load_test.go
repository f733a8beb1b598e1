package storage

import (
	"crypto/rand"
	"encoding/json/v2"
	"io"
	"log/slog"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

var machineID = statement.HashOf([]byte("m1"))

// newEnrolled returns the state directory of a newly enrolled host db1.
func newEnrolled(t testing.TB, d *brokertest.Deployment, journal io.Writer) *AgentDir {
	t.Helper()
	s, err := NewAgentDir(t.TempDir(), slog.New(slog.NewTextHandler(journal, nil)), time.Now)
	if err == nil {
		_, err = s.Enrol(d.HostToken("db1", map[string]string{"tier": "db"}), machineID, statement.Ed25519, rand.Reader)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func encode(t testing.TB, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// withOperators returns the deployment's next revision, which has the given operators.
func withOperators(t testing.TB, d *brokertest.Deployment, operators ...statement.Person) policy.Chain {
	t.Helper()
	chain, err := d.Chain.Advance(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Operators = operators }), "dave"))
	if err != nil {
		t.Fatal(err)
	}
	return chain
}

func writeAgentFile(t testing.TB, s *AgentDir, data []byte, parts ...string) {
	t.Helper()
	if err := os.WriteFile(s.Path(parts...), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func loadAgentDir(t testing.TB, s *AgentDir) Contents {
	t.Helper()
	c, err := s.Load()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func countSetAside(t testing.TB, s *AgentDir) int {
	t.Helper()
	entries, err := os.ReadDir(s.Path(AsideDir))
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

// tearStep returns the distance in bytes between the places at which tests truncate a file. It is 1 in `make soak`, and
// larger otherwise.
func tearStep() int {
	if !soak.On {
		return 7
	}
	return 1
}

func TestTruncatedGrantProofIsRejectedAndSetAside(t *testing.T) {
	deployment := brokertest.New(t, nil)
	var journal strings.Builder
	s := newEnrolled(t, deployment, &journal)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	whole := encode(t, d)
	name := string(d.Stem()) + ".json"
	torn := 0
	for length := 0; length < len(whole); length += tearStep() {
		torn++
		writeAgentFile(t, s, whole[:length], DossierDir, name)
		found, _, err := s.loadDossiers()
		if err != nil || len(found) != 0 {
			t.Fatalf("torn at byte %d of %d: found %d, %v", length, len(whole), len(found), err)
		}
		if _, err := os.Stat(s.Path(DossierDir, name)); !os.IsNotExist(err) {
			t.Fatalf("torn at byte %d: still in place", length)
		}
	}
	if countSetAside(t, s) != torn {
		t.Errorf("%d of %d torn files were kept", countSetAside(t, s), torn)
	}
	if n := strings.Count(journal.String(), "moved an invalid state file"); n != torn {
		t.Errorf("%d of %d were said", n, torn)
	}
	writeAgentFile(t, s, whole, DossierDir, name)
	if found, _, err := s.loadDossiers(); err != nil || len(found) != 1 {
		t.Errorf("whole: found %d, %v", len(found), err)
	}
}

func TestTruncatedPolicyRevisionStopsGranting(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, nil)
	s := newEnrolled(t, deployment, io.Discard)
	chain := withOperators(t, deployment, "dave", "gwen")
	if err := s.PutPolicy(chain); err != nil {
		t.Fatal(err)
	}
	if c := loadAgentDir(t, s); c.PolicyError != nil || c.Chain.Ref() != chain.Ref() {
		t.Fatalf("whole: revision %d, halt %v", c.Chain.Ref().Revision, c.PolicyError)
	}
	whole := encode(t, chain.Proofs()[1])
	for length := 0; length < len(whole); length += tearStep() {
		writeAgentFile(t, s, whole[:length], PolicyDir, PolicyName(2))
		got, err := s.loadPolicies(deployment.Chain)
		if err != nil || got.Ref().Revision != 1 {
			t.Fatalf("torn at byte %d: revision %d, %v", length, got.Ref().Revision, err)
		}
		if s.CheckNewest(got) == nil {
			t.Fatalf("torn at byte %d: granting goes on under revision 1", length)
		}
	}
}

func TestGrantStaysEndedEvenIfTheRecordOfItsEndIsTruncated(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	request := statement.HashOf([]byte("a request"))
	whole := encode(t, Tombstone{How: "return", At: brokertest.Now()})
	for length := range len(whole) + 1 {
		writeAgentFile(t, s, whole[:length], TombstoneDir, request.String()+".json")
		found, err := s.loadTombstones()
		if _, dead := found[request]; err != nil || !dead {
			t.Fatalf("torn at byte %d: %v, %v", length, found, err)
		}
	}
}

func TestTruncatedFilesWithTimestampsOrRevisionNumbersAreNotTrusted(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	at := brokertest.Now()
	for _, name := range []string{ContactFile, NewestTimeFile} {
		whole := []byte(at.String() + "\n")
		for length := range whole {
			writeAgentFile(t, s, whole[:length], name)
			got := s.readTime(name)
			if got != 0 && (got != at || length < len(whole)-1) {
				t.Errorf("%s torn at byte %d: %s", name, length, got)
			}
		}
	}
	chain := loadAgentDir(t, s).Chain
	whole := encode(t, chain.Ref())
	for length := range whole {
		writeAgentFile(t, s, whole[:length], NewestPolicyFile)
		if s.CheckNewest(chain) == nil {
			t.Errorf("the note of the newest policy torn at byte %d: granting goes on", length)
		}
	}
}

func TestAnInterruptedWriteLeavesTheOldFile(t *testing.T) {
	deployment := brokertest.New(t, nil)
	s := newEnrolled(t, deployment, io.Discard)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	if err := s.PutDossier(d, nil); err != nil {
		t.Fatal(err)
	}
	writeAgentFile(t, s, []byte(`{"request":`), DossierDir, ".tmp-"+"0123456789abcdef")
	if c := loadAgentDir(t, s); len(c.Dossiers) != 1 || countSetAside(t, s) != 0 {
		t.Errorf("%d dossiers, %d set aside", len(c.Dossiers), countSetAside(t, s))
	}
	if names, err := os.ReadDir(s.Path(DossierDir)); err != nil || len(names) != 1 {
		t.Errorf("%d files, %v: the temporary one stayed", len(names), err)
	}
}

func TestGrantProofUnderWrongFileNameIsRefused(t *testing.T) {
	deployment := brokertest.New(t, nil)
	s := newEnrolled(t, deployment, io.Discard)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	for sentence, name := range map[string]string{
		"another grant's stem": strings.Repeat("a", 26) + ".json",
		"a path":               "..json",
		"upper case":           strings.ToUpper(string(d.Stem())) + ".json",
	} {
		t.Run(sentence, func(t *testing.T) {
			writeAgentFile(t, s, encode(t, d), DossierDir, name)
			if c := loadAgentDir(t, s); len(c.Dossiers) != 0 {
				t.Error("believed")
			}
		})
	}
}

func TestPolicyForkStopsGrantingAcrossRestarts(t *testing.T) {
	deployment := brokertest.New(t, nil)
	s := newEnrolled(t, deployment, io.Discard)
	one := withOperators(t, deployment, "dave", "gwen")
	other := withOperators(t, deployment, "dave", "bob")
	if err := s.PutPolicy(one); err != nil {
		t.Fatal(err)
	}
	writeAgentFile(t, s, encode(t, other.Proofs()[1]), PolicyDir, "99999999.json")
	for range 2 { // found, and remembered
		if c := loadAgentDir(t, s); c.PolicyError == nil || c.Chain.Ref() != one.Ref() {
			t.Fatalf("halt %v at revision %d", c.PolicyError, c.Chain.Ref().Revision)
		}
	}
}

func TestAnotherDeploymentsPolicyIsNoEvidenceOfAFork(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	foreign := brokertest.New(t, nil)
	writeAgentFile(t, s, encode(t, foreign.Chain.Proofs()[0]), forkDir, PolicyName(1))
	if c := loadAgentDir(t, s); c.PolicyError != nil {
		t.Error(c.PolicyError)
	}
}

// A directory that cannot be listed may hold a revocation, a revision or a fork.
func TestUnreadableDirectoryStopsGranting(t *testing.T) {
	original := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	for _, dir := range []string{PolicyDir, TombstoneDir, DossierDir, forkDir} {
		s := copyAgentDir(t, original, t.TempDir())
		must(t, os.RemoveAll(s.Path(dir)))
		if c, err := s.Load(); err == nil && c.PolicyError == nil {
			t.Errorf("granting continues without %s", dir)
		}
	}
}

func TestPolicyIsTheNewestStoredRevision(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	two := withOperators(t, d, "dave", "gwen")
	must(t, s.PutPolicy(two), os.Remove(s.Path(NewestPolicyFile)), loadAgentDir(t, s).PolicyError)
	if chain, _, err := s.Policy(); err != nil || chain.Ref() != two.Ref() {
		t.Errorf("it is %v, %v", chain.Ref(), err)
	}
	unsigned := d.SignPolicy(d.NextPolicy(func(*policy.Document) {}), "mallory")
	for _, data := range [][]byte{[]byte("{"), encode(t, unsigned)} {
		writeAgentFile(t, s, data, PolicyDir, PolicyName(2))
		must(t, os.Remove(s.Path(HistoryFiles[0])), os.Remove(s.Path(HistoryFiles[1])))
		if _, _, err := s.Policy(); err == nil {
			t.Errorf("%.20s was accepted", data)
		}
		if c := loadAgentDir(t, s); c.PolicyError == nil || c.Chain.Ref() != d.Chain.Ref() {
			t.Errorf("after %.20s: revision %v, %v", data, c.Chain.Ref(), c.PolicyError)
		}
	}
}

func TestLoadingStateSavesARecordOfEveryGrantThatHasEnded(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	var live, returned, lapsed broker.Dossier
	for _, dossier := range []*broker.Dossier{&live, &returned, &lapsed} {
		*dossier = d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	}
	returned.Ended = &broker.Ended{How: broker.EndedByReturn, At: brokertest.Now()}
	lapsed.Ended = returned.Ended
	torn := statement.HashOf([]byte("a request"))
	newest := brokertest.Now() + 3600
	must(t, s.PutDossier(live, nil), s.PutDossier(returned, nil), s.PutDossier(lapsed, nil),
		s.PutTombstone(lapsed.Request.Hash(), Tombstone{How: EndedByExpiry, At: 1}), s.PutTime(NewestTimeFile, newest),
		s.Put(nil, TombstoneDir, torn.String()+".json"), s.Put(nil, TombstoneDir, "stray"))
	must(t, s.PutTombstone(machineID, Tombstone{How: EndedByRevoke, At: 1, Span: live.Span()}))
	want := map[statement.Hash]Tombstone{
		machineID:               {How: EndedByRevoke, At: 1, Span: live.Span()},
		returned.Request.Hash(): {How: "return", At: returned.Ended.At, Span: returned.Span()},
		lapsed.Request.Hash():   {How: EndedByExpiry, At: 1, Span: lapsed.Span()},
		torn:                    {How: EndedByRevoke, Span: broker.WidestSpan(newest)},
	}
	if got := loadAgentDir(t, s).Tombstones; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	writeAgentFile(t, s, nil, RemovalFile)
	if got := loadAgentDir(t, s).Tombstones[live.Request.Hash()]; got.How != EndedByRevoke {
		t.Errorf("on a removed host, a live grant has the tombstone %v", got)
	}
}
