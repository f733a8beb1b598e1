package agent

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/spool"
)

func writeSpoolFile(t testing.TB, s *spool.Spool, data []byte, parts ...string) {
	t.Helper()
	if err := os.WriteFile(s.Path(parts...), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func loadSpool(t testing.TB, s *spool.Spool) spool.Contents {
	t.Helper()
	c, err := s.Load()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// nextRevision returns the deployment's next revision, changed by edit and signed by dave.
func nextRevision(d *brokertest.Deployment, edit func(*policy.Document)) policy.Chain {
	doc := d.Chain.Next(*d.Chain.Current(), brokertest.Now()+90*24*3600)
	edit(&doc)
	chain, err := d.Chain.Advance(d.SignPolicy(doc, "dave"))
	if err != nil {
		d.T.Fatal(err)
	}
	return chain
}

func countSetAside(t testing.TB, s *spool.Spool) int {
	t.Helper()
	entries, err := os.ReadDir(s.Path(spool.AsideDir))
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

// tearStep is the distance in bytes between the places at which a file is torn: 1, or more under -short.
func tearStep() int {
	if testing.Short() {
		return 7
	}
	return 1
}

func TestTornDossierOpensNothingAndIsKept(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	s := m.Spool()
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	whole := encode(t, d)
	name, torn := string(d.Stem())+".json", 0
	for length := 0; length < len(whole); length += tearStep() {
		torn++
		writeSpoolFile(t, s, whole[:length], spool.DossierDir, name)
		found, err := s.LoadDossiers()
		if err != nil || len(found) != 0 {
			t.Fatalf("torn at byte %d of %d: found %d, %v", length, len(whole), len(found), err)
		}
		if _, err := os.Stat(s.Path(spool.DossierDir, name)); !os.IsNotExist(err) {
			t.Fatalf("torn at byte %d: still in place", length)
		}
	}
	if countSetAside(t, s) != torn {
		t.Errorf("%d of %d torn files were kept", countSetAside(t, s), torn)
	}
	if n := strings.Count(m.Log.String(), "refused and set aside"); n != torn {
		t.Errorf("%d of %d were said", n, torn)
	}
	writeSpoolFile(t, s, whole, spool.DossierDir, name)
	if found, err := s.LoadDossiers(); err != nil || len(found) != 1 {
		t.Errorf("whole: found %d, %v", len(found), err)
	}
}

func TestTornPolicyRevisionStopsGranting(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, nil)
	s := newMachine(t, deployment).Spool()
	chain := nextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "gwen"} })
	if err := s.PutPolicy(chain); err != nil {
		t.Fatal(err)
	}
	if c := loadSpool(t, s); c.Halt != nil || c.Chain.Ref() != chain.Ref() {
		t.Fatalf("whole: revision %d, halt %v", c.Chain.Ref().Revision, c.Halt)
	}
	whole := encode(t, chain.Proofs()[1])
	for length := 0; length < len(whole); length += tearStep() {
		writeSpoolFile(t, s, whole[:length], spool.PolicyDir, spool.PolicyName(2))
		got, err := s.LoadPolicies(deployment.Chain)
		if err != nil || got.Ref().Revision != 1 {
			t.Fatalf("torn at byte %d: revision %d, %v", length, got.Ref().Revision, err)
		}
		if s.CheckNewest(got) == nil {
			t.Fatalf("torn at byte %d: granting goes on under revision 1", length)
		}
	}
}

func TestTornTombstoneStillEnds(t *testing.T) {
	s := newMachine(t, brokertest.New(t, nil)).Spool()
	request := statement.HashOf([]byte("a request"))
	whole := encode(t, spool.Tombstone{How: "return", At: brokertest.Now()})
	for length := range len(whole) + 1 {
		writeSpoolFile(t, s, whole[:length], spool.TombstoneDir, request.String()+".json")
		found, err := s.LoadTombstones()
		if _, dead := found[request]; err != nil || !dead {
			t.Fatalf("torn at byte %d: %v, %v", length, found, err)
		}
	}
}

func TestTimesAndNotesTornAtAnyByte(t *testing.T) {
	s := newMachine(t, brokertest.New(t, nil)).Spool()
	at := brokertest.Now()
	for _, name := range []string{spool.ContactFile, spool.NewestTimeFile} {
		whole := []byte(at.String() + "\n")
		for length := range whole {
			writeSpoolFile(t, s, whole[:length], name)
			got := s.ReadTime(name)
			if got != 0 && (got != at || length < len(whole)-1) {
				t.Errorf("%s torn at byte %d: %s", name, length, got)
			}
		}
	}
	chain := loadSpool(t, s).Chain
	whole := encode(t, chain.Ref())
	for length := range whole {
		writeSpoolFile(t, s, whole[:length], spool.NewestPolicyFile)
		if s.CheckNewest(chain) == nil {
			t.Errorf("the note of the newest policy torn at byte %d: granting goes on", length)
		}
	}
}

func TestAnInterruptedWriteLeavesTheOldFile(t *testing.T) {
	deployment := brokertest.New(t, nil)
	s := newMachine(t, deployment).Spool()
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	if err := s.PutDossier(d); err != nil {
		t.Fatal(err)
	}
	writeSpoolFile(t, s, []byte(`{"request":`), spool.DossierDir, ".tmp-"+"0123456789abcdef")
	if c := loadSpool(t, s); len(c.Dossiers) != 1 || countSetAside(t, s) != 0 {
		t.Errorf("%d dossiers, %d set aside", len(c.Dossiers), countSetAside(t, s))
	}
	if names, err := os.ReadDir(s.Path(spool.DossierDir)); err != nil || len(names) != 1 {
		t.Errorf("%d files, %v: the temporary one stayed", len(names), err)
	}
}

func TestADossierUnderAnotherNameIsRefused(t *testing.T) {
	deployment := brokertest.New(t, nil)
	s := newMachine(t, deployment).Spool()
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	for sentence, name := range map[string]string{
		"another grant's stem": strings.Repeat("a", 26) + ".json",
		"a path":               "..json",
		"upper case":           strings.ToUpper(string(d.Stem())) + ".json",
	} {
		t.Run(sentence, func(t *testing.T) {
			writeSpoolFile(t, s, encode(t, d), spool.DossierDir, name)
			if c := loadSpool(t, s); len(c.Dossiers) != 0 {
				t.Error("believed")
			}
		})
	}
}

func TestALostRevisionStopsGrantingUntilItIsBack(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	s := m.Spool()
	two := nextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "gwen"} })
	if err := s.PutPolicy(two); err != nil {
		t.Fatal(err)
	}
	loadSpool(t, s)
	if err := os.Remove(s.Path(spool.PolicyDir, spool.PolicyName(2))); err != nil {
		t.Fatal(err)
	}
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	m.StoreDossier(d)
	a := m.startAgent()
	if a.Ledger.Halt == nil {
		t.Fatal("granting goes on under the older revision")
	}
	a.reconcile(t.Context())
	if g := a.Ledger.Grants(); len(g) != 1 || a.Snapshot().MayStart(g[0].Grant) == nil {
		t.Error("a start is allowed while a revision is missing")
	}
	if err := a.TakePolicy(two.Proofs()[1]); err != nil || a.Ledger.Halt != nil {
		t.Errorf("the revision is back: %v, halt %v", err, a.Ledger.Halt)
	}
}

func TestAForkStopsGrantingForGood(t *testing.T) {
	deployment := brokertest.New(t, nil)
	s := newMachine(t, deployment).Spool()
	one := nextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "gwen"} })
	other := nextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "bob"} })
	if err := s.PutPolicy(one); err != nil {
		t.Fatal(err)
	}
	writeSpoolFile(t, s, encode(t, other.Proofs()[1]), spool.PolicyDir, "99999999.json")
	for range 2 { // found, and remembered
		if c := loadSpool(t, s); c.Halt == nil || c.Chain.Ref() != one.Ref() {
			t.Fatalf("halt %v at revision %d", c.Halt, c.Chain.Ref().Revision)
		}
	}
}

func TestInvalidForkEvidenceIsIgnored(t *testing.T) {
	s := newMachine(t, brokertest.New(t, nil)).Spool()
	foreign := brokertest.New(t, nil)
	writeSpoolFile(t, s, encode(t, foreign.Chain.Proofs()[0]), spool.ForkDir, spool.PolicyName(1))
	writeSpoolFile(t, s, []byte("{"), spool.ForkDir, spool.PolicyName(2))
	if c := loadSpool(t, s); c.Halt != nil {
		t.Error(c.Halt)
	}
}

func TestEnrolRefuses(t *testing.T) {
	d := brokertest.New(t, nil)
	honest := func() spool.TokenFile {
		var f spool.TokenFile
		if err := json.Unmarshal(d.HostToken("db1", map[string]string{"tier": "db"}), &f); err != nil {
			t.Fatal(err)
		}
		return f
	}
	token := func(by statement.Person, edit func(*statement.HostToken)) func(*spool.TokenFile) {
		return func(f *spool.TokenFile) {
			opened, err := statement.Open(f.Token)
			if err != nil {
				t.Fatal(err)
			}
			body := opened.Body.(statement.HostToken)
			edit(&body)
			f.Token = d.Sign(body, by)
		}
	}
	attacker := brokertest.New(t, nil)
	cases := map[string]func(*spool.TokenFile){
		"a token signed by nobody of importance": token("mallory", func(b *statement.HostToken) {
			b.Person = "mallory"
		}),
		"a token that mallory signed as dave": token("mallory", func(*statement.HostToken) {}),
		"an expired token": token("dave", func(b *statement.HostToken) {
			b.Created, b.NotAfter, b.Expires = brokertest.Now()-7200, brokertest.Now()-3600, brokertest.Now()-3600
		}),
		"another deployment's chain": func(f *spool.TokenFile) { f.Chain = attacker.Chain.Proofs() },
		"a token for another deployment": token("dave", func(b *statement.HostToken) {
			b.Deployment = attacker.Chain.Deployment()
		}),
		"a token of a policy it does not hold": token("dave", func(b *statement.HostToken) { b.Policy.Revision = 2 }),
		"no chain":                             func(f *spool.TokenFile) { f.Chain = nil },
		"another secret": func(f *spool.TokenFile) {
			f.Secret = base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32))
		},
		"a short secret": func(f *spool.TokenFile) { f.Secret = "AAAA" },
		"a request in place of the token": func(f *spool.TokenFile) {
			f.Token = d.Ask("dave", "db-admin", "db1", 60, brokertest.Key(t), nil)
		},
	}
	for sentence, edit := range cases {
		t.Run(sentence, func(t *testing.T) {
			s, err := spool.NewSpool(t.TempDir(), (&hosttest.Journal{}).Logger(), time.Now)
			if err != nil {
				t.Fatal(err)
			}
			f := honest()
			edit(&f)
			if _, err := s.Enrol(encode(t, f), HashMachineID("m1"), rand.Reader); err == nil {
				t.Error("enrolled")
			}
			if _, err := s.Load(); err == nil || !strings.Contains(err.Error(), "pim-hostd enrol") {
				t.Errorf("after a refused enrolment: %v", err)
			}
		})
	}
}

func TestEnrolTwiceIsRefused(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	if _, err := m.Spool().Enrol(d.HostToken("db2", nil), HashMachineID("m1"), rand.Reader); err == nil {
		t.Error("a second token replaced the first")
	}
	if c := loadSpool(t, m.Spool()); c.Enrolment.Host.Name != "db1" || c.Enrolment.Host.Labels["tier"] != "db" {
		t.Errorf("host is %v", c.Enrolment.Host)
	}
}

func TestCopiedSpoolIsRefused(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	c := m.config()
	c.MachineID = HashMachineID("m2")
	if a, err := New(t.Context(), c); err == nil {
		t.Error("another machine took the spool", a.Close())
	}
}

func TestAnEndedDossierIsEndedForEver(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	ended := d
	ended.Ended = &broker.Ended{How: broker.EndedByReturn, At: brokertest.Now()}
	m.StoreDossier(ended)
	loadSpool(t, m.Spool())
	m.StoreDossier(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(d.Stem(), false)
}
