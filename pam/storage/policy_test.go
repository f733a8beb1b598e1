package storage

import (
	"crypto/rand"
	"io"
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestLongPolicyHistoryIsCompactAndSurvivesDamage(t *testing.T) {
	d := brokertest.New(t, nil)
	d.GrowHistory()
	s := newEnrolled(t, d, io.Discard)
	old := d.HostToken("db1", nil)
	newest := withOperators(t, d, "dave", "gwen")
	must(t, s.PutPolicy(newest))
	wantList(t, s, PolicyDir)
	for _, name := range []string{EnrolmentFile, HistoryFiles[0]} {
		if data, err := s.Read(name); err != nil || int64(len(data)) > newest.Size()/20 {
			t.Errorf("%s has %d bytes: %v", name, len(data), err)
		}
	}
	for _, name := range HistoryFiles {
		writeAgentFile(t, s, []byte("x"), name)
		before := statement.Verifications()
		if c := loadAgentDir(t, s); c.PolicyError != nil || c.Chain.Ref() != newest.Ref() {
			t.Errorf("with %s damaged: revision %d, %v", name, c.Chain.Ref().Revision, c.PolicyError)
		}
		if count := statement.Verifications() - before; count > 1 {
			t.Errorf("a start verified %d signatures, and not only the token's", count)
		}
	}

	must(t, s.PutTime(UnknownHostFile, 1))
	_, err := s.Enrol(old, machineID, statement.Ed25519, rand.Reader)
	if c := loadAgentDir(t, s); err != nil || c.Chain.Ref() != newest.Ref() {
		t.Errorf("an older token leads to revision %d: %v", c.Chain.Ref().Revision, err)
	}

	other, err := s.Read(HistoryFiles[0])
	must(t, err, os.Remove(s.Path(HistoryFiles[0])), os.Remove(s.Path(HistoryFiles[1])))
	if chain, _, err := s.Policy(); err != nil || !s.HasLostRevisions(chain) {
		t.Errorf("the token's revision counts as the newest: %v", err)
	}
	must(t, os.Remove(s.Path(enrolledHistory)))
	if _, err := s.Load(); err == nil || !strings.Contains(err.Error(), "from another host") {
		t.Errorf("without all copies: %v", err)
	}
	writeAgentFile(t, s, other, HistoryFiles[0])
	must(t, loadAgentDir(t, s).PolicyError)
}

func TestRevisionsThatAnOlderReleaseSavedAreVerifiedOnce(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	newest := withOperators(t, d, "dave", "gwen")
	must(t, s.PutJSON(newest.Proof(2), PolicyDir, PolicyName(2)))
	loadAgentDir(t, s)
	if history, _ := s.loadHistory(); history.Ref() != newest.Ref() {
		t.Errorf("the saved history ends at revision %d", history.Ref().Revision)
	}
}

// An older release leaves the history in place when it enrols the machine in another deployment.
func TestTheHistoryOfAnotherDeploymentIsIgnored(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	must(t, s.putHistory(withOperators(t, brokertest.New(t, nil), "dave", "gwen")))
	if c := loadAgentDir(t, s); c.Chain.Ref() != d.Chain.Ref() {
		t.Errorf("the host follows %v", c.Chain.Ref())
	}
}

// A pool's token is renewed while the agent is still catching up.
func TestAgentStartsWhenItsPolicyIsOlderThanItsToken(t *testing.T) {
	d := brokertest.New(t, nil)
	d.GrowHistory()
	s := newEnrolled(t, d, io.Discard)
	writeAgentFile(t, s, policy.Save(d.Chain.Until(3)), HistoryFiles[0])
	if c := loadAgentDir(t, s); c.Chain.Ref() != d.Chain.Ref() || c.PolicyError != nil {
		t.Errorf("revision %d: %v", c.Chain.Ref().Revision, c.PolicyError)
	}
}

// 0.4.0 wrote such a file, and then could not read it.
func TestEnrolmentFileOver8MiBLoads(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	d.GrowHistory()
	writeAgentFile(t, s, d.HostToken("db1", nil), EnrolmentFile)
	must(t, loadAgentDir(t, s).PolicyError)
}

func TestSavingAPolicyFailsIfAnyOfItsFilesCannotBeWritten(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	newest := withOperators(t, d, "dave", "gwen")
	for _, name := range []string{PolicyDir + "/" + PolicyName(2), HistoryFiles[0], HistoryFiles[1]} {
		repair := occupy(t, s.Path(name))
		if s.PutPolicy(newest) == nil {
			t.Errorf("%s cannot be written, but there is no error", name)
		}
		repair()
	}
}

func TestIntactPolicyHistoryIsNotRebuiltWhenItIsLoaded(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	must(t, s.PutPolicy(withOperators(t, d, "dave", "gwen")))
	writeAgentFile(t, s, []byte("x"), PolicyDir, PolicyName(2))
	before, err := os.Stat(s.Path(HistoryFiles[0]))
	must(t, err)

	must(t, loadAgentDir(t, s).PolicyError)
	after, err := os.Stat(s.Path(HistoryFiles[0]))
	must(t, err)
	if !os.SameFile(before, after) {
		t.Error("the history was written again")
	}
	if countSetAside(t, s) != 0 {
		t.Error("the file of a revision that the history contains was read")
	}
}

func TestDamagedFileIsNotTakenAsEvidenceThatRevisionsWereLost(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	if s.HasLostRevisions(d.Chain) {
		t.Error("a host that is up to date has lost revisions")
	}

	newer := withOperators(t, d, "dave", "gwen").Ref()
	writeAgentFile(t, s, append(encode(t, newer), 'x'), NewestPolicyFile)
	if s.HasLostRevisions(d.Chain) {
		t.Error("the revision number in a damaged file was used")
	}
}

// Releases before 0.5.0 know only this form.
func TestShortPolicyHistoryIsSavedInsideEnrolmentFile(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	data, err := s.Read(EnrolmentFile)
	must(t, err)
	if _, err := checkTokenFile(data); err != nil {
		t.Errorf("the enrolment is not a complete token file: %v", err)
	}
}

func TestOldEnrolmentIsKeptIfNewPolicyHistoryCannotBeSaved(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	next, err := s.LoadEnrolment()
	must(t, err)
	d.GrowHistory()
	next.Chain = d.Chain

	occupy(t, s.Path(enrolledHistory))
	if s.putEnrolment(next) == nil {
		t.Error("the history cannot be written, but there is no error")
	}
	if _, err := s.LoadEnrolment(); err != nil {
		t.Errorf("the earlier enrolment is lost: %v", err)
	}
}

func TestPolicyHistoryMayExceedNormalFileSizeLimit(t *testing.T) {
	s := openAgentDir(t, t.TempDir())
	must(t, s.Put(nil, HistoryFiles[0]))
	must(t, os.Truncate(s.Path(HistoryFiles[0]), maxFile+1))
	if _, err := s.Read(HistoryFiles[0]); err != nil {
		t.Errorf("a large history cannot be read: %v", err)
	}
}
