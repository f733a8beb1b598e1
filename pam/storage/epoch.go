package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
)

// Epoch is the newest restore of the brokers from a backup that this host knows of. The zero value means no restore.
type Epoch struct {
	statement.Restore
	Proof statement.Proof
}

// IsZero reports whether the brokers were never restored.
func (e Epoch) IsZero() bool { return e.Epoch == 0 }

// MustBeShown reports whether the host should refuse a broker that does not send e.Proof, the signed message that the
// brokers were restored from a backup. That is the case only if the message meets two conditions under the current
// policy.
//
// First, its signer must still be an operator. So if a restore was signed with a stolen key, stewards can undo it by
// removing that operator. Requests from before the restore stay void even then.
//
// Second, it must have the MFA that operators now need. If the policy now has custodians, enough of them must have
// signed too, as defined by the revision that the message names or by a later revision.
//
// A message can name an old revision that required neither MFA nor custodians. A host that was offline still accepts
// such a restore. But it does not demand it from brokers, because anyone with one operator's key could sign such a
// message at any time.
func (e Epoch) MustBeShown(chain policy.Chain) bool {
	if e.IsZero() {
		return false
	}
	if _, err := broker.CheckRestore(chain, e.Proof); err != nil {
		return false
	}
	_, o, err := statement.OpenAs[statement.Restore](e.Proof)
	if err != nil || mfa.CheckOperator(chain.Current(), o) != nil {
		return false
	}

	for doc := range chain.Versions(e.Policy.Revision, policy.TopicAdmins, policy.TopicBreakglass) {
		then := chain.Until(doc.Revision)
		if chain.Current().Breakglass != nil && then.Current().Breakglass == nil {
			continue
		}
		if _, err := broker.CheckNewRestore(then, e.Proof); err == nil {
			return true
		}
	}
	return false
}

// LoadEpoch reads the signed message about the brokers' last restore from a backup, which this host verified earlier.
// If it returns an error, the agent starts no sessions until a broker has sent that message again.
func (s *AgentDir) LoadEpoch() (Epoch, error) {
	proof, err := s.ReadProof(EpochFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Epoch{}, nil
	}

	var body statement.Restore
	if err == nil {
		err = statement.DecodeStrict(proof.Payload, &body)
	}
	if err == nil && body.Epoch == 0 {
		err = errors.New("it has no epoch number")
	}
	if err != nil {
		return Epoch{}, fmt.Errorf("%s is damaged; this host is waiting for a broker to send the last restore "+
			"message again: %w",
			s.Path(EpochFile), err)
	}
	return Epoch{body, proof}, nil
}
