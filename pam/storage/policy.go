package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// PolicyName is the file name of a policy revision.
func PolicyName(revision uint64) string { return fmt.Sprintf("%08d.json", revision) }

// PutPolicy saves a verified policy that has gained a new revision. It does not update NewestPolicyFile, which guards
// against rollbacks. Call CheckNewest for that.
func (s *AgentDir) PutPolicy(chain policy.Chain) error {
	return errors.Join(s.putRevision(chain, chain.Ref().Revision), s.putHistory(chain))
}

// putRevision writes one policy revision to its own file, from which packaging/check-downgrade.sh reads the policy's
// version. If the policy history is long, it writes nothing.
func (s *AgentDir) putRevision(chain policy.Chain, revision uint64) error {
	if chain.IsLong() {
		return nil
	}
	return s.PutJSON(chain.Proof(revision), PolicyDir, PolicyName(revision))
}

// HistoryFiles each hold the whole verified policy history. There are two, because a host that loses it grants
// nothing until a broker answers.
var HistoryFiles = []string{historyDir + "/verified", historyDir + "/verified.copy"}

// enrolledHistory is the file for the policy history that came with the enrolment token. It is used if that history is
// too long to embed in EnrolmentFile.
//
// The history cannot go into HistoryFiles, because only the agent may write those. In a pool, a separate process saves
// renewed tokens while the agent is running.
const enrolledHistory = historyDir + "/enrolled"

func (s *AgentDir) putHistory(chain policy.Chain) error {
	data := policy.Save(chain)
	// Write the backup copy first, so that it is never older than the main file.
	return errors.Join(s.Put(data, HistoryFiles[1]), s.Put(data, HistoryFiles[0]))
}

// loadHistory loads the policy history from the first of its files that is intact. It returns the zero Chain if all are
// damaged or missing. The needsRepair result is true unless the main file was intact.
func (s *AgentDir) loadHistory() (chain policy.Chain, needsRepair bool) {
	for i, name := range append(HistoryFiles, enrolledHistory) {
		data, _ := s.Read(name) // an unreadable file fails in policy.Load
		if chain, err := policy.Load(data); err == nil {
			return chain, i > 0
		}
	}
	return policy.Chain{}, true
}

// loadPolicies extends the saved history with the newer revisions in PolicyDir. If a revision does not follow from its
// predecessor, that revision and all later ones are set aside.
func (s *AgentDir) loadPolicies(chain policy.Chain) (policy.Chain, error) {
	names, err := s.List(PolicyDir)
	if err != nil {
		return chain, err
	}

	for _, name := range names {
		if name <= PolicyName(chain.Ref().Revision) {
			continue
		}
		proof, err := s.ReadProof(PolicyDir, name)
		if err != nil {
			s.SetAside(err, PolicyDir, name)
			continue
		}

		next, err := chain.Adopt(proof)
		var fork *policy.Fork
		switch {
		case err == nil:
			chain = next
		case errors.Is(err, policy.ErrKnown):
		case errors.As(err, &fork):
			if err := s.PutFork(fork); err != nil {
				return chain, err
			}
			s.SetAside(err, PolicyDir, name)
		default:
			s.SetAside(err, PolicyDir, name)
		}
	}
	return chain, nil
}

// Policy returns the newest saved policy, and this host's name and labels under it. It changes nothing, so it is safe
// to call while an agent runs.
func (s *AgentDir) Policy() (policy.Chain, broker.Host, error) {
	enrolment, err := s.LoadEnrolment()
	if err != nil {
		return policy.Chain{}, broker.Host{}, err
	}

	chain := enrolment.history
	for {
		next := PolicyName(chain.Ref().Revision + 1)
		proof, err := s.ReadProof(PolicyDir, next)
		if errors.Is(err, fs.ErrNotExist) {
			// Ignore the error, which only means that the policy no longer has this host in its pool. HostUnder then
			// returns the host's last labels, with which the host must keep enforcing grants.
			host, _ := enrolment.HostUnder(chain)
			return chain, host, nil
		}
		if err == nil {
			chain, err = chain.Adopt(proof)
		}
		if err != nil {
			return policy.Chain{}, broker.Host{}, fmt.Errorf("state file %s: %w", next, err)
		}
	}
}

// CheckNewest guards against a rollback of the policy. It returns an error if chain lacks the newest revision that this
// host has ever verified. Otherwise, losing a policy file could restore access that a later revision removed. If chain
// is newer, it records chain's revision as the newest.
func (s *AgentDir) CheckNewest(chain policy.Chain) error {
	data, err := s.Read(NewestPolicyFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s.PutJSON(chain.Ref(), NewestPolicyFile)
	}

	var newest statement.PolicyRef
	if err == nil {
		err = statement.DecodeStrict(data, &newest)
	}
	if err != nil {
		s.SetAside(err, NewestPolicyFile)
		return fmt.Errorf("the file that names the newest policy revision is damaged: %w", err)
	}

	if chain.Place(newest) != policy.Known {
		return fmt.Errorf("this host has verified policy revision %d before, but its file is now missing: restore "+
			"%s, or wait for a broker to send it again", newest.Revision, s.Path(HistoryFiles[0]))
	}
	if newest.Revision < chain.Ref().Revision {
		return s.PutJSON(chain.Ref(), NewestPolicyFile)
	}
	return nil
}

// HasLostRevisions reports whether chain is older than the newest policy revision that this host has ever verified.
// Unlike CheckNewest, it writes nothing.
func (s *AgentDir) HasLostRevisions(chain policy.Chain) bool {
	data, _ := s.Read(NewestPolicyFile) // CheckNewest reports read errors
	var newest statement.PolicyRef
	return statement.DecodeStrict(data, &newest) == nil && chain.Place(newest) == policy.Ahead
}
