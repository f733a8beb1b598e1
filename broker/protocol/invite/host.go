package invite

import (
	"crypto"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// HostLetter is the message that the creator of a join code leaves for a new host. It holds the key and token that the
// host needs in order to enrol. The broker stores the message, encrypted with the join code. Once the host has fetched
// it and replied with its machine ID, the broker erases it.
//
// The private key cannot be derived from the join code. Once the message is erased, the code is therefore worthless,
// even to someone who later compromises the broker.
type HostLetter struct {
	Seed  []byte          // of the token's key; from NewTokenSeed
	Token statement.Proof // an operator's enrolment token for that key
}

// Encode returns the key's seed, followed by the token as JSON.
func (h HostLetter) Encode() ([]byte, error) {
	token, err := json.Marshal(h.Token)
	return slices.Concat(h.Seed, token), err
}

// ParseHostLetter reads what Encode wrote. It does not verify the token.
func ParseHostLetter(data []byte) (HostLetter, error) {
	if len(data) < statement.SeedSize {
		return HostLetter{}, errors.New("the letter is too short")
	}
	token, err := statement.ParseProof(data[statement.SeedSize:])
	return HostLetter{data[:statement.SeedSize], token}, err
}

// The seed of an enrolment token's key starts with tokenKeyRandom random bytes. The rest of the seed is a MAC of those
// bytes, keyed by the join code. That MAC is what IsTokenSeed checks.
const tokenKeyRandom = 16

// NewTokenSeed generates the seed of the one-time key for a host's enrolment token. It is random, but IsTokenSeed can
// tell that it was made for this join code.
func (l Line) NewTokenSeed() []byte {
	random := make([]byte, tokenKeyRandom)
	rand.Read(random)
	return l.tokenSeed(random)
}

// IsTokenSeed reports whether a seed was made for this join code. An enrolled host uses it to recognise the code that it
// joined with.
func (l Line) IsTokenSeed(seed []byte) bool {
	return len(seed) == statement.SeedSize && hmac.Equal(seed, l.tokenSeed(seed[:tokenKeyRandom]))
}

func (l Line) tokenSeed(random []byte) []byte {
	return slices.Concat(random, l.mac("token key", random))[:statement.SeedSize]
}

// ProvisioningKey returns the key with which hosts enrol in a pool, given the pool's join code. The key is derived from
// the code, so the broker has nothing to store. Even after the code expires, the key works until the stewards remove it
// from the policy. It is an Ed25519 key if doc lists that one, and otherwise has the type that doc gives new keys.
//
// The key is derived from l.Secret alone, whereas Line.Derive uses the whole code. The whole code contains the hash of
// the policy revision that lists this key, so using it would be circular.
func (l Line) ProvisioningKey(doc *policy.Document) (crypto.Signer, statement.Key) {
	// Nothing here can fail for these lengths and types.
	seed, _ := hkdf.Key(sha256.New, l.Secret[:], nil, "pim-ssh-invite: provisioning key", statement.SeedSize)
	private, key, _ := statement.Ed25519.FromSeed(seed)
	if _, isListed := poolWith(doc, key); !isListed {
		private, key, _ = doc.KeyType().FromSeed(seed)
	}
	return private, key
}

// PoolIn returns the pool that lists the join code's provisioning key.
func (l Line) PoolIn(doc *policy.Document) (statement.PoolName, bool) {
	_, key := l.ProvisioningKey(doc)
	return poolWith(doc, key)
}

func poolWith(doc *policy.Document, key statement.Key) (statement.PoolName, bool) {
	for name, pool := range doc.Pools {
		if slices.Contains(pool.Keys, key) {
			return name, true
		}
	}
	return "", false
}

// CheckRoles returns an error if no role applies to a host, as after a typo in its name or labels.
func CheckRoles(doc *policy.Document, host statement.HostName, labels map[string]string) error {
	for _, role := range doc.Roles {
		if role.Hosts.Selects(host, labels) {
			return nil
		}
	}
	return fmt.Errorf("no role selects the name or labels of %s, so nobody can request access to it; "+
		"after it has joined, a steward can run: pim-ssh host label %[1]s KEY=VALUE", host)
}

// SSHCommand returns an example ssh command to print once a host has joined. It uses an account that some role grants
// on that host, preferably root.
func SSHCommand(doc *policy.Document, host statement.HostName, labels map[string]string) string {
	var accounts []statement.Account
	for _, role := range doc.Roles {
		if role.Hosts.Selects(host, labels) {
			accounts = append(accounts, role.Accounts...)
		}
	}
	switch {
	case len(accounts) == 0:
		return "ssh " + string(host)
	case slices.Contains(accounts, "root"):
		return "ssh root@" + string(host)
	}
	return "ssh " + text.ShellWord(string(slices.Min(accounts))+"@"+string(host))
}
