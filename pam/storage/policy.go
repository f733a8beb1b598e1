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

// PutPolicy saves the newest revision of a verified policy. CheckNewest separately records that revision as the newest
// seen.
func (s *AgentDir) PutPolicy(chain policy.Chain) error {
	return errors.Join(s.putRevision(chain, chain.Ref().Revision), s.putHistory(chain))
}

// putRevision writes a revision to its own file, in case the host is downgraded to a release before 0.5.0. It skips
// this if the policy history is long. The older release then has to fetch the revisions from the brokers.
func (s *AgentDir) putRevision(chain policy.Chain, revision uint64) error {
	if chain.IsLong() {
		return nil
	}
	return s.PutJSON(chain.Proof(revision), PolicyDir, PolicyName(revision))
}

// HistoryFiles each hold the whole verified policy history. There are two, because a host that loses it grants
// nothing until a broker answers.
var HistoryFiles = []string{historyDir + "/verified", historyDir + "/verified.copy"}

// enrolledHistory holds the policy history up to the enrolment token's revision, if that is too long for the enrolment
// file. Enrolment cannot use HistoryFiles for this. Only the agent may write those, and another process renews a pool's
// token while the agent runs.
const enrolledHistory = historyDir + "/enrolled"

func (s *AgentDir) putHistory(chain policy.Chain) error {
	data := policy.Save(chain)
	// Write the backup copy first, so that it is never older than the main file.
	return errors.Join(s.Put(data, HistoryFiles[1]), s.Put(data, HistoryFiles[0]))
}

// loadHistory returns the first intact copy of the history; the zero Chain if there is none.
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
			// The error only says that the host has left its pool. It must keep enforcing then, with its last labels.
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

// CheckNewest returns an error if the policy is older than one that this host has verified before: a lost file must
// not give back what a later revision took away.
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

// HasLostRevisions reports whether this host has verified a later revision than a chain's newest. It changes nothing.
func (s *AgentDir) HasLostRevisions(chain policy.Chain) bool {
	data, _ := s.Read(NewestPolicyFile) // CheckNewest reports read errors
	var newest statement.PolicyRef
	return statement.DecodeStrict(data, &newest) == nil && chain.Place(newest) == policy.Ahead
}
