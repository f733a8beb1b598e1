package brokertest

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// HostToken returns the contents of a token file for `pim-hostd enrol`. The operator dave signs the token.
func (d *Deployment) HostToken(name statement.HostName, labels map[string]string) []byte {
	d.T.Helper()
	return d.HostTokenBy("dave", d.Keys["dave"], name, labels, func(t *statement.HostToken) {
		t.Created = t.Created.Add(-d.TokenAge)
	}).File(d.T)
}

// TokenFile is the content of an enrolment token's file. Tests may change it before they write it.
type TokenFile struct {
	Chain  []statement.Proof
	Token  statement.Proof
	Secret ed25519.PrivateKey
}

// HostTokenBy returns an enrolment token that claims to come from the user p. The signer need not be that user's key.
// If the edit callback is not nil, it can modify the token before signing.
func (d *Deployment) HostTokenBy(p statement.Person, signer ssh.Signer, name statement.HostName,
	labels map[string]string, edit func(*statement.HostToken)) TokenFile {
	d.T.Helper()
	_, secret, _ := ed25519.GenerateKey(rand.Reader)
	tokenSigner, err := ssh.NewSignerFromSigner(secret)
	d.must(err)
	body := statement.HostToken{Head: d.Head(statement.KindHostToken, p), Name: name, Labels: labels,
		Addresses: []string{string(name)}, Key: d.keyOf(tokenSigner), Expires: d.Clock() + 3600}
	if edit != nil {
		edit(&body)
	}
	proof, err := statement.Sign(body, signer)
	d.must(err)
	return TokenFile{d.Chain.Proofs(), proof, secret}
}

// File encodes the token in the file format that `pim-hostd enrol` reads.
func (f TokenFile) File(t testing.TB) []byte {
	t.Helper()
	file, err := json.Marshal(map[string]any{"chain": f.Chain, "token": f.Token,
		"secret": base64.StdEncoding.EncodeToString(f.Secret.Seed())})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// Enrolment returns a host's signed enrolment, with a token from the operator dave.
func (d *Deployment) Enrolment(name statement.HostName, tier string, identity ssh.Signer) statement.Proof {
	d.T.Helper()
	token := d.HostTokenBy("dave", d.Keys["dave"], name, map[string]string{"tier": tier}, nil)
	body, signers := d.DraftEnrolment(token, name, identity)
	p, err := statement.Sign(body, signers...)
	d.must(err)
	return p
}

// DraftEnrolment returns a machine's unsigned enrolment message, and the two keys that must sign it: the token's
// one-time key and the machine's identity key.
func (d *Deployment) DraftEnrolment(token TokenFile, name statement.HostName, identity ssh.Signer) (statement.Enrolment, []ssh.Signer) {
	d.T.Helper()
	once, err := ssh.NewSignerFromSigner(token.Secret)
	d.must(err)
	head := d.Head(statement.KindEnrolment, "")
	head.Host = name
	return statement.Enrolment{Head: head, Token: token.Token, MachineID: statement.HashOf([]byte(name)),
		Identity: d.keyOf(identity), HostKeys: []statement.Key{d.keyOf(identity)}}, []ssh.Signer{once, identity}
}
