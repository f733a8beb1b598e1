package totp

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// AgeRecipients returns the keys for a file that each of a policy's brokers must be able to decrypt. Such a file is
// post-quantum once every broker has a seal.
func AgeRecipients(doc *policy.Document) (all []age.Recipient, _ error) {
	for _, name := range lists.SortedKeys(doc.Brokers) {
		b := doc.Brokers[name]
		var recipient age.Recipient
		var err error
		if b.Seal == "" {
			//lint:ignore SA1019 Brokers from before policy version 9 have only an Ed25519 identity.
			recipient, err = agessh.NewEd25519Recipient(b.Identity.Public())
		} else {
			recipient, err = age.ParseHybridRecipient(string(b.Seal))
			recipient = namedRecipient{recipient, tagOf([]byte(b.Seal))}
		}
		if err != nil {
			return nil, fmt.Errorf("cannot encrypt to the key of broker %s: %w", name, err)
		}
		all = append(all, recipient)
	}
	return all, nil
}

// namedRecipient adds a line to the age header that names a hybrid key, which its own line does not. It also hides the
// key's post-quantum label from age, so that brokers can get their new keys one at a time.
type namedRecipient struct {
	recipient age.Recipient
	tag       string
}

const sealStanza = "pim-ssh-seal"

func (r namedRecipient) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, err := r.recipient.Wrap(fileKey)
	return append(stanzas, &age.Stanza{Type: sealStanza, Args: []string{r.tag}}), err
}

// tagOf identifies a key as age does for SSH keys: by the first four bytes of its SHA-256 hash.
func tagOf(key []byte) string {
	sum := sha256.Sum256(key)
	return base64.RawStdEncoding.EncodeToString(sum[:4])
}

// Recipient is the text that identifies a broker's key in the age header of an encrypted seed.
type Recipient []byte

// RecipientOf returns the start of the header line that names a broker's key.
func RecipientOf(b policy.Broker) Recipient {
	if b.Seal != "" {
		return Recipient("\n-> " + sealStanza + " " + tagOf([]byte(b.Seal)))
	}
	return Recipient("\n-> " + string(statement.Ed25519) + " " + tagOf(b.Identity.Public().Marshal()) + " ")
}

// In reports whether a TOTP seed appears to be encrypted for this broker. It only searches the unencrypted header, so
// it needs no private key, but it does not prove that the broker can decrypt the seed.
func (r Recipient) In(sealed []byte) bool { return bytes.Contains(sealed, r) }
