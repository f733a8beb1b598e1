package storage

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// newForked returns a state directory with a fork at revision 2. The deployment's Chain is the host's own branch.
func newForked(t *testing.T) (s *AgentDir, d *brokertest.Deployment, rival policy.Chain) {
	t.Helper()
	d = brokertest.New(t, nil)
	s = newEnrolled(t, d, io.Discard)
	rival = withOperators(t, d, "dave", "bob")
	d.Chain = withOperators(t, d, "dave", "gwen")
	must(t, s.PutPolicy(d.Chain))
	putRival(t, s, rival)
	return s, d, rival
}

// putRival saves the newest revision of another branch as the evidence of a fork.
func putRival(t *testing.T, s *AgentDir, rival policy.Chain) {
	t.Helper()
	revision := rival.Ref().Revision
	must(t, s.PutFork(&policy.Fork{Revision: revision, Other: rival.Proof(revision)}))
}

func wantForked(t *testing.T, s *AgentDir, when string, want bool) {
	t.Helper()
	if err := loadAgentDir(t, s).PolicyError; errors.Is(err, policy.ErrFork) != want {
		t.Fatalf("%s, the policy error is %v; want a fork: %v", when, err, want)
	}
}

func keepBranch(t *testing.T, s *AgentDir, ref statement.PolicyRef) {
	t.Helper()
	if revision, err := s.KeepBranch(ref.Hash); err != nil || revision != ref.Revision {
		t.Fatalf("keeping revision %d returned revision %d and the error %v", ref.Revision, revision, err)
	}
}

func TestResolvingAPolicyForkFailsUnlessTheHashNamesThisHostsBranch(t *testing.T) {
	s, d, rival := newForked(t)
	for name, hash := range map[string]statement.Hash{
		"the other branch":           rival.Ref().Hash,
		"a revision before the fork": d.Chain.Deployment(),
	} {
		if _, err := s.KeepBranch(hash); broker.KindOf(err) != broker.Conflict {
			t.Errorf("naming %s gives %v, want a conflict", name, err)
		}
		wantForked(t, s, "after naming "+name, true)
	}
}

func TestResolvedPolicyForkStaysResolved(t *testing.T) {
	s, d, rival := newForked(t)
	keepBranch(t, s, d.Chain.Ref())
	wantList(t, s, forkDir)
	putRival(t, s, rival)
	wantForked(t, s, "with the same evidence again", false)

	keepBranch(t, s, d.Chain.Until(1).Ref())
	wantForked(t, s, "after root also named an older revision", false)

	if _, err := s.KeepBranch(rival.Ref().Hash); broker.KindOf(err) != broker.Conflict {
		t.Errorf("naming the other branch gives %v, want a conflict", err)
	}
	wantForked(t, s, "after root also named the other branch", false)
}

func TestResolvingAPolicyForkDoesNotAcceptOtherBranchesOrLaterForks(t *testing.T) {
	s, d, rival := newForked(t)
	putRival(t, s, withOperators(t, d, "dave", "alice")) // revision 3, which this host does not have yet
	keepBranch(t, s, d.Chain.Ref())
	if s.IsConfirmed(rival, 2) {
		t.Error("the other branch is confirmed too")
	}

	must(t, s.PutPolicy(withOperators(t, d, "dave", "carol")))
	wantForked(t, s, "with a different revision 3", true)
}

func TestPolicyForkStaysUnresolvedIfTheFileThatResolvedItIsDamaged(t *testing.T) {
	s, d, _ := newForked(t)
	writeAgentFile(t, s, append(encode(t, d.Chain.Ref()), 'x'), keptBranchFile)
	wantForked(t, s, "with a damaged confirmation", true)
}

func TestDamagedEvidenceDoesNotResolvePolicyFork(t *testing.T) {
	name := PolicyName(2)
	for damage, apply := range map[string]func(*testing.T, *AgentDir, statement.Proof){
		"truncated": func(t *testing.T, s *AgentDir, _ statement.Proof) {
			writeAgentFile(t, s, []byte("{"), forkDir, name)
		},
		"unreadable": func(t *testing.T, s *AgentDir, _ statement.Proof) {
			must(t, os.Remove(s.Path(forkDir, name)))
			must(t, os.Mkdir(s.Path(forkDir, name), 0o700))
		},
		"altered": func(t *testing.T, s *AgentDir, evidence statement.Proof) {
			evidence.Payload = bytes.ReplaceAll(evidence.Payload, []byte("bob"), []byte("bot"))
			writeAgentFile(t, s, encode(t, evidence), forkDir, name)
		},
	} {
		t.Run(damage, func(t *testing.T) {
			s, d, rival := newForked(t)
			apply(t, s, rival.Proof(2))
			wantForked(t, s, "with damaged evidence", true)

			if _, err := s.KeepBranch(d.Chain.Deployment()); broker.KindOf(err) != broker.Conflict {
				t.Errorf("naming a revision before the fork gives %v, want a conflict", err)
			}
			keepBranch(t, s, d.Chain.Ref())
			wantForked(t, s, "after root named the branch", false)
			wantList(t, s, forkDir)
		})
	}
}

func TestAStrayFileIsNoEvidenceOfAFork(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	for _, name := range []string{"notes.txt", "1.json", "20270102.json", PolicyName(1) + "~"} {
		writeAgentFile(t, s, []byte("{"), forkDir, name)
	}
	wantForked(t, s, "with files that the agent did not write", false)
}

func TestFailureToResolveAPolicyForkIsReportedWithItsCause(t *testing.T) {
	s, d, _ := newForked(t)
	hash := d.Chain.Ref().Hash
	if _, err := openAgentDir(t, t.TempDir()).KeepBranch(hash); !errors.Is(err, ErrNotEnrolled) {
		t.Errorf("on a host that is not enrolled, the error is %v", err)
	}

	repair := occupy(t, s.Path(keptBranchFile))
	if _, err := s.KeepBranch(hash); err == nil || broker.KindOf(err) == broker.Conflict {
		t.Errorf("the confirmation cannot be written, but the error is %v", err)
	}
	repair()

	must(t, os.Remove(s.Path(AsideDir)))
	if _, err := s.KeepBranch(hash); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the evidence cannot be moved, but the error is %v", err)
	}
}
