package statement

import (
	"errors"
	"fmt"
)

// Enrolment is the message with which a host registers its identity key and SSH host keys. It includes the HostToken
// that allows the host to enrol. It is signed twice: first with the token's one-time key, then with the host's identity
// key. If the token replaces an identity, that key signs last.
type Enrolment struct {
	Head      `json:",embed"`
	Token     Proof `json:"token"`
	MachineID Hash  `json:"machine_id"` // sha256 of /etc/machine-id's content without newline
	Identity  Key   `json:"identity"`   // the host's key for TLS and reports
	HostKeys  []Key `json:"host_keys"`  // 1–8 keys, sorted and unique

	// LastReport is the number of the last report by the identity that the token replaces, if there is one.
	LastReport uint64 `json:"last_report,omitzero"`
}

func (Enrolment) kind() Kind { return KindEnrolment }

func (e Enrolment) check() error {
	if err := e.Head.check(KindEnrolment, byHost); err != nil {
		return err
	}
	if e.MachineID.IsZero() {
		return errors.New("machine_id is missing")
	}
	return firstError(
		inField("token", e.Token.checkSize()),
		checkParses("identity", e.Identity, ForHost.Parse),
		checkSorted("host_keys", e.HostKeys, 1, MaxKeys, ParseKey),
	)
}

// checkSigners checks an enrolment against the token in it. The token must be validly signed, be issued for this host
// and deployment, and not have expired. The enrolment needs two signatures: first by the token's one-time key, then by
// the host's identity key.
func (e Enrolment) checkSigners(signers []Signer) error {
	token, _, err := OpenAs[HostToken](e.Token)
	if other, is := errors.AsType[OtherKindError](err); is {
		return fmt.Errorf("token: a signed %s message is not an enrolment token", other.Got)
	}
	if err != nil {
		return fmt.Errorf("token: %w", err)
	}

	switch {
	case token.Deployment != e.Deployment:
		return errors.New("token: it is for another deployment")
	case token.Name != e.Host:
		return fmt.Errorf("token: it is for host %s, not %s", token.Name, e.Host)
	// Refuse an expired token, unless the host is in a pool. A pool's host may enrol again with its old token after the
	// brokers have removed it. A token for a new identity does not expire either: it needs the old one's signature,
	// and must work again after a restore from backup.
	case e.Created > token.Expires && token.Pool == "" && token.Replaces == "":
		return fmt.Errorf("token: expired at %s: ask an operator for a new one with pim-ssh host token", token.Expires)
	case token.Replaces != "" && (len(signers) != 3 || signers[2].Key != token.Replaces):
		return fmt.Errorf("token: it gives %s a new identity, so only that machine can use it, and only once", token.Name)
	case token.Replaces == "" && e.LastReport != 0:
		return errors.New("last_report: not allowed, because the token replaces no identity")
	case (token.Replaces == "" && len(signers) != 2) || signers[0].Key != token.Key:
		return errors.New("the first signature was not made by the token's key")
	case signers[1].Key != e.Identity:
		return errors.New("the second signature was not made by the host's identity key")
	}
	return nil
}
