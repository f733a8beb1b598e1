package broker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
)

// BlockOrder orders the messages that block and unblock a key, to find the newest. It compares the policy revision that
// each message names, and then their creation times.
//
// The revision comes first because it is harder to fake. A signer can write any time into a message, but a former
// operator's message is invalid if it names a revision from after their removal.
type BlockOrder struct {
	Revision uint64
	Created  statement.Time
}

// OrderOf returns the BlockOrder of a signed block or unblock.
func OrderOf(b statement.Block) BlockOrder { return BlockOrder{b.Policy.Revision, b.Created} }

// After reports whether o comes after another order.
func (o BlockOrder) After(other BlockOrder) bool {
	return cmp.Or(cmp.Compare(o.Revision, other.Revision), cmp.Compare(o.Created, other.Created)) > 0
}

// Unblockable returns the custodians' keys and the brokers' CA keys. These keys cannot be blocked, even if they once
// belonged to an ordinary user.
func Unblockable(doc *policy.Document) []statement.Key {
	keys := doc.CAKeys()
	if doc.Breakglass != nil {
		keys = slices.AppendSeq(keys, maps.Values(doc.Breakglass.Custodians))
	}
	return keys
}

// CheckBlockOnHost verifies a signed message that blocks or unblocks a key. It returns the message and its signer's
// key.
//
// A block only takes access away, so the check is lenient. The block stays valid after its signer or the blocked key is
// removed from the policy. It is also accepted if it names a policy revision that the host does not have yet.
//
// An unblock gives access, so its signer must be a current steward, and must have used the MFA that stewards need.
func CheckBlockOnHost(c policy.Chain, p statement.Proof, key statement.Key) (statement.Block, statement.Key, error) {
	b, o, err := OpenStatement[statement.Block](c, p)
	if err != nil && (b.Lift || KindOf(err) != Unavailable) {
		return b, "", err
	}

	switch {
	case !slices.Contains(b.Keys, key):
		err = Refuse(Missing, "block-foreign-key", key.Fingerprint(), b.Of)
	case b.Lift:
		err = cmp.Or(CheckSigner(c.Current(), o), CheckMayLift(c.Current(), b), mfa.CheckSteward(c.Current(), o))
	default:
		err = cmp.Or(checkBlockSigner(c, b, o, key), checkHeldOnce(c, b.Of, key))
	}
	return b, o.Signers[0].Key, err
}

// CheckMayBlock checks that the signer may block the user's keys. Operators and stewards may block anybody's keys, and
// users may block their own. A blocker, such as an HR system, may block anybody except stewards and custodians.
//
// A user who is merely eligible for an operator role counts as an operator, so that they need not wait for a grant
// before blocking.
func CheckMayBlock(doc *policy.Document, b statement.Block) error {
	if doc.Blocker(b.Person) {
		return CheckBlockerTarget(doc, b.Person, b.Of)
	}
	if b.Person != b.Of && !doc.MayBe(statement.Operator, b.Person) && !doc.Steward(b.Person) {
		return Refuse(Denied, "block-not-operator", b.Person)
	}
	return nil
}

// CheckBlockerTarget returns an error if the user is a steward or a custodian. A blocker, such as an HR system, may not
// block those users.
func CheckBlockerTarget(doc *policy.Document, blocker, user statement.Person) error {
	if doc.SafeFromBlockers(user) {
		return Refuse(Denied, "blocker-protected", blocker, user)
	}
	return nil
}

// CheckMayLift checks that the signer of an unblock is a steward, and is not unblocking their own keys.
func CheckMayLift(doc *policy.Document, b statement.Block) error {
	if b.Person == b.Of || !doc.Steward(b.Person) {
		return Refuse(Denied, "block-not-steward", b.Person)
	}
	return nil
}

// checkBlockSigner checks that the signer of a key block had the right to block. It tries the policy revision that the
// message names and every later one, because any of them may have been in force when brokers accepted the message.
//
// If the signer is a blocker, such as an HR system, the key's current owner must not be a steward or a custodian.
// Without that extra check, a blocker could block such a key by naming an old revision, or the key's former owner.
func checkBlockSigner(c policy.Chain, b statement.Block, o statement.Opened, key statement.Key) (first error) {
	named := min(b.Policy.Revision, c.Ref().Revision)
	for doc := range c.Versions(named, policy.TopicAdmins, policy.TopicBreakglass, policy.TopicUser(b.Person), policy.TopicUser(b.Of)) {
		err := cmp.Or(CheckSigner(doc, o), CheckMayBlock(doc, b))
		if err == nil && doc.Blocker(b.Person) {
			owner, _ := c.Current().KeyOrPasskeyOwner(key)
			err = CheckBlockerTarget(c.Current(), b.Person, owner)
		}
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
	}
	return cmp.Or(first, policy.ErrGap)
}

// checkHeldOnce checks that the key belongs or once belonged to the user, and is not a custodian's or a CA's key. Past
// ownership is enough, because the policy may have moved the key to another user name since it was blocked.
func checkHeldOnce(c policy.Chain, of statement.Person, key statement.Key) error {
	if slices.Contains(Unblockable(c.Current()), key) {
		return Refuse(Denied, "block-custodian", key.Fingerprint())
	}
	if slices.Contains(c.AllOwners(key), of) {
		return nil
	}
	return Refuse(Missing, "block-foreign-key", key.Fingerprint(), of)
}

// BlocksDigest hashes the blocked keys and their BlockOrders, so that a host and a broker can compare their lists.
func BlocksDigest(blocked map[statement.Key]BlockOrder) statement.Hash {
	var text []byte
	for _, key := range lists.SortedKeys(blocked) {
		text = fmt.Appendf(text, "%s %d %s\n", key, blocked[key].Revision, blocked[key].Created)
	}
	return statement.HashOf(text)
}

// SignersOf returns the keys that validly signed the messages of a grant proof, without checking who owns them.
func SignersOf(d Dossier) []statement.Key {
	return slices.Concat(signersOf[statement.Request](d.Request), signersOf[statement.Decision](d.Decisions...),
		signersOf[statement.Certificate](d.Certificates...))
}

func signersOf[B statement.Body](proofs ...statement.Proof) (keys []statement.Key) {
	for _, p := range proofs {
		if _, o, err := statement.OpenAs[B](p); err == nil {
			keys = append(keys, o.Signers[0].Key)
		}
	}
	return keys
}
