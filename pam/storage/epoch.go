package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"pim-ssh/broker"
	"pim-ssh/broker/mfa"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Epoch is the newest restore of the brokers from a backup that this host knows of. The zero value means no restore.
type Epoch struct {
	statement.Restore
	Proof statement.Proof
}

// IsZero reports whether the brokers were never restored.
func (e Epoch) IsZero() bool { return e.Epoch == 0 }

// MustBeShown reports whether this host refuses brokers that do not present this restore.
//
// That requires the restore's signer to still be an operator. So if a restore was signed with a stolen key, stewards
// can undo it by removing that operator. Requests from before the restore stay void even then.
//
// The restore must also have the MFA that operators now need. If the policy now has custodians, enough of them must
// have signed too, according to the revision that the restore names or a later one.
//
// A restore can name an old revision from before those requirements. A host that was offline still accepts it. But the
// host does not insist on it, because one operator's key is enough to sign such a restore at any time.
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

// LoadEpoch reads the last broker restore that this host verified and accepted. If the file cannot be read, no session
// starts until a broker has sent the restore again.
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
