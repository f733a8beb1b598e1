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

func TestALongHistoryIsSmallAndSurvivesDamage(t *testing.T) {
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
func TestAnAgentThatIsBehindItsTokenStarts(t *testing.T) {
	d := brokertest.New(t, nil)
	d.GrowHistory()
	s := newEnrolled(t, d, io.Discard)
	writeAgentFile(t, s, policy.Save(d.Chain.Until(3)), HistoryFiles[0])
	if c := loadAgentDir(t, s); c.Chain.Ref() != d.Chain.Ref() || c.PolicyError != nil {
		t.Errorf("revision %d: %v", c.Chain.Ref().Revision, c.PolicyError)
	}
}

// 0.4.0 wrote such a file, and then could not read it.
func TestAnEnrolmentOfOver8MiBOpens(t *testing.T) {
	d := brokertest.New(t, nil)
	s := newEnrolled(t, d, io.Discard)
	d.GrowHistory()
	writeAgentFile(t, s, d.HostToken("db1", nil), EnrolmentFile)
	must(t, loadAgentDir(t, s).PolicyError)
}
