package storage

import (
	"crypto"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"

	"pim-ssh/broker"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// TokenFile is what `pim-ssh host token` writes and `pim-hostd enrol` reads: the policy that an operator's CLI
// verified, the token that this operator signed, and a one-time secret that no broker ever sees.
type TokenFile struct {
	Chain  []statement.Proof `json:"chain"`  // revision 1 …
	Token  statement.Proof   `json:"token"`  // a host-token statement
	Secret string            `json:"secret"` // base64 of the ed25519 seed whose public half the token names
}

// Enrolment is a verified token file together with the host's own identity.
type Enrolment struct {
	Host     broker.Host // with its labels under Chain; see HostUnder
	Identity crypto.Signer

	Token       statement.Proof
	TokenBody   statement.HostToken // what Token says
	TokenSigner statement.Key
	Secret      ed25519.PrivateKey
	Chain       policy.Chain
}

// checkTokenFile verifies a token file: its policy revisions follow each other, an operator in that policy signed the
// token, and the secret belongs to the token. It does not check whether the token has expired: only Enrol does.
func checkTokenFile(file TokenFile) (Enrolment, error) {
	fail := func(err error) (Enrolment, error) { return Enrolment{}, fmt.Errorf("token file: %w", err) }
	chain, err := VerifyChain(file.Chain)
	if err != nil {
		return fail(err)
	}
	verified, err := hostverify.VerifyToken(chain, file.Token)
	if err != nil {
		return fail(explainTokenRefusal(err))
	}
	token := verified.Body()
	seed, err := base64.StdEncoding.Strict().DecodeString(file.Secret)
	if err != nil || len(seed) != ed25519.SeedSize {
		return fail(errors.New("its secret is not an ed25519 seed in base64"))
	}
	secret := ed25519.NewKeyFromSeed(seed)
	if key, err := PublicKey(secret); err != nil || key != token.Key {
		return fail(errors.New("its secret does not match the token"))
	}
	host := broker.Host{Name: token.Name, Labels: chain.Current().LabelsOf(token.Name, token.Pool, token.Labels),
		Admitted: token.AdmittedAt()}
	return Enrolment{Host: host, Token: file.Token, TokenBody: token, TokenSigner: verified.Signer(), Secret: secret,
		Chain: chain}, nil
}

// VerifyChain verifies a policy chain that root put on this machine: what custodians signed in it counts at once.
func VerifyChain(proofs []statement.Proof) (policy.Chain, error) {
	if len(proofs) == 0 {
		return policy.Chain{}, errors.New("it does not contain a policy")
	}
	chain, err := policy.Genesis(proofs[0])
	if err != nil {
		return policy.Chain{}, err
	}
	for _, p := range proofs[1:] {
		if chain, err = chain.Adopt(p); err != nil {
			return policy.Chain{}, err
		}
	}
	return chain, nil
}

// LoadEnrolment reads the enrolment of this host, and verifies it again.
func (s *Spool) LoadEnrolment() (Enrolment, error) {
	data, err := s.Read(EnrolmentFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Enrolment{}, ErrNotEnrolled
	}
	if err != nil {
		return Enrolment{}, fmt.Errorf("state directory: %w", err)
	}
	var file TokenFile
	if err := statement.DecodeStrict(data, &file); err != nil {
		return Enrolment{}, fmt.Errorf("%s: %w", s.Path(EnrolmentFile), err)
	}
	enrolment, err := checkTokenFile(file)
	if err != nil {
		return Enrolment{}, fmt.Errorf("%s: %w", s.Path(EnrolmentFile), err)
	}
	enrolment.Identity, err = s.loadIdentity()
	return enrolment, err
}

// CheckMachine refuses a spool that was copied from another machine. It binds a spool that has no machine-id yet to
// this machine.
func (s *Spool) CheckMachine(machineID statement.Hash) error {
	data, err := s.Read(machineFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.Put([]byte(machineID.String()+"\n"), machineFile)
	case err != nil:
		return fmt.Errorf("state directory: %w", err)
	case string(data) != machineID.String()+"\n":
		return errors.New("the state directory was copied from a machine with a different machine-id: enrol this " +
			"machine with its own line (pim-ssh host add)")
	}
	return nil
}

// ErrNotEnrolled means that the spool has no enrolment. One that is damaged gives another error.
var ErrNotEnrolled = errors.New("this host is not enrolled; run pim-hostd join LINE, or pim-hostd enrol TOKENFILE")
