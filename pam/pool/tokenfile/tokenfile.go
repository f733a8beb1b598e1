// Package tokenfile creates the token with which a machine enrols in a host pool. It runs on the machine itself or in a
// provisioning system.
//
// It refuses to sign a token that the policy does not allow, but nobody relies on that: brokers and clients verify each
// token with poolenrol.CheckToken. It does not use the network; for a workload identity, the caller fetches the ID
// token.
package tokenfile

import (
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"io"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
)

// Request holds the parameters of a new token.
type Request struct {
	Chain    policy.Chain
	Pool     statement.PoolName
	Address  string         // an IP address, alone or as [address]:port
	Admitted statement.Time // when the machine's first token was created; zero if this is the first
	Now      statement.Time
	Life     statement.Seconds
	Random   io.Reader
}

// File is a signed token, with the policy and the secret that its machine needs. Whoever has it can enrol as that host
// until it expires.
type File struct {
	Chain  []statement.Proof `json:"chain"`
	Token  statement.Proof   `json:"token"`
	Secret []byte            `json:"secret"` // the seed of the one-time key

	Name statement.HostName `json:"-"` // the host name in Token
}

// Encode returns the file as pim-hostd enrol reads it.
func (f File) Encode() ([]byte, error) { return json.Marshal(f) }

// ByKey creates an enrolment token for the host with the given name. It signs the token with key, which must be one of
// the pool's provisioning keys.
func (r Request) ByKey(name statement.HostName, key ssh.Signer) (File, error) {
	token, secret, err := r.draft()
	if err != nil {
		return File{}, err
	}
	// Every signed message must name a signer, so use the pool's name.
	token.Person = statement.Person(r.Pool)
	token.Name = name
	return r.sign(token, secret, key)
}

// ByWorkloadIdentity creates an enrolment token for a pool that uses a workload identity, and signs it with a one-time key. The
// fetch callback gets an ID token for the given audience from the identity provider. The audience is derived from the
// one-time key, which binds the ID token to that key.
func (r Request) ByWorkloadIdentity(fetch func(audience string) (string, error)) (File, error) {
	token, secret, err := r.draft()
	if err != nil {
		return File{}, err
	}

	doc := r.Chain.Current()
	token.Person = doc.Pools[r.Pool].By
	signIn := statement.SignIn{Issuer: doc.Machines[token.Person].Issuer}
	if signIn.Salt, err = randomHex(r.Random); err != nil {
		return File{}, err
	}
	if signIn.Token, err = fetch(statement.Commitment(token.Deployment, token.Key, signIn.Salt)); err != nil {
		return File{}, err
	}
	token.SignIn = signIn

	if token.Name, err = poolenrol.InstanceName(doc, token, token.Key); err != nil {
		return File{}, err
	}
	key, err := token.Key.SignerFromSeed(secret)
	if err != nil {
		return File{}, err
	}
	return r.sign(token, secret, key)
}

// CheckFresh returns an error if the last revision in a signed policy file has expired.
//
// A new machine trusts the stewards that are listed in that file, and accepts any later revision that they sign. If old
// files stayed usable, former stewards could keep signing policies for new machines forever.
func CheckFresh(chain policy.Chain, now statement.Time) error {
	if doc := chain.Current(); now >= doc.Expires {
		return fmt.Errorf("its last revision, %d, expired at %s, so new machines cannot enrol with it", doc.Revision, doc.Expires)
	}
	return nil
}

// draft returns a token without signer and name, and the seed of its one-time key.
func (r Request) draft() (statement.HostToken, []byte, error) {
	if _, listed := r.Chain.Current().Pools[r.Pool]; !listed {
		return statement.HostToken{}, nil, broker.Refuse(broker.Missing, "pool-missing", r.Pool)
	}
	secret, err := statement.NewSeed(r.Random)
	if err != nil {
		return statement.HostToken{}, nil, err
	}
	token := statement.HostToken{Pool: r.Pool, Admitted: r.Admitted, Addresses: []string{r.Address}, Expires: r.Now.Add(r.Life)}
	if token.Head, err = NewHead(statement.KindHostToken, r.Chain, r.Now, r.Life, r.Random); err != nil {
		return statement.HostToken{}, nil, err
	}
	_, token.Key, err = r.Chain.Current().KeyType().FromSeed(secret)
	return token, secret, err
}

// sign signs the token, after checking that brokers would accept it under the current policy.
func (r Request) sign(token statement.HostToken, secret []byte, key ssh.Signer) (File, error) {
	public, err := statement.KeyOf(key.PublicKey())
	if err != nil {
		return File{}, err
	}
	if err := poolenrol.CheckMember(r.Chain.Current(), token, public); err != nil {
		return File{}, err
	}
	proof, err := statement.Sign(token, key)
	return File{Chain: r.Chain.Export(), Token: proof, Secret: secret, Name: token.Name}, err
}

// NewHead returns the header of a signed message under the newest revision of chain. The caller sets its Person or
// Host.
func NewHead(kind statement.Kind, chain policy.Chain, now statement.Time, life statement.Seconds,
	random io.Reader) (statement.Head, error) {
	nonce, err := randomHex(random)
	return statement.Head{V: statement.Version, Kind: kind, Deployment: chain.Deployment(), Policy: chain.Ref(),
		Nonce: nonce, Created: now, NotAfter: now.Add(life)}, err
}

func randomHex(random io.Reader) (string, error) {
	b := make([]byte, 16)
	if _, err := io.ReadFull(random, b); err != nil {
		return "", fmt.Errorf("cannot generate a nonce: %w", err)
	}
	return hex.EncodeToString(b), nil
}
