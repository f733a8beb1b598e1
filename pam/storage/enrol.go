package storage

import (
	"crypto"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"

	"golang.org/x/crypto/ssh"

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

// Sign returns the statement by which this machine enrols, signed with the token's secret and the identity.
func (e Enrolment) Sign(head statement.Head, machineID statement.Hash, hostKeys []statement.Key) (statement.Proof, error) {
	public, publicErr := PublicKey(e.Identity)
	secret, secretErr := ssh.NewSignerFromKey(e.Secret)
	identity, identityErr := ssh.NewSignerFromKey(e.Identity)
	if err := errors.Join(publicErr, secretErr, identityErr); err != nil {
		return statement.Proof{}, err
	}
	return statement.Sign(statement.Enrolment{Head: head, Token: e.Token, MachineID: machineID, Identity: public,
		HostKeys: hostKeys}, secret, identity)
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

// explainTokenRefusal rewords the brokers' refusals for someone who has a token file in front of them.
func explainTokenRefusal(err error) error {
	switch reason := broker.ReasonOf(err); reason.Code {
	case "statement-misplaced":
		return errors.New("it does not contain a host token")
	case "deployment-other":
		return errors.New("the token and the policy in the file are for different deployments")
	case "policy-behind", "policy-foreign":
		return errors.New("the token refers to a policy revision that is not in the file")
	case "key-foreign", "token-not-operator":
		return fmt.Errorf("the token is not signed by an operator (it names %s)", reason.Args[1])
	}
	return err
}

// Enrol verifies a token file and writes a new spool from it, with an identity made from random. It connects to no
// broker: the agent posts the enrolment when it first reaches one. Enrol refuses a host that is enrolled already,
// unless an operator has removed it, or the brokers refuse its enrolment or have forgotten it.
func (s *Spool) Enrol(data []byte, machineID statement.Hash, keyType statement.KeyType,
	random io.Reader) (broker.Host, error) {
	if _, err := s.Read(EnrolmentFile); !errors.Is(err, fs.ErrNotExist) && !s.MayEnrolAgain() {
		return broker.Host{}, s.enrolledAlready()
	}
	var file TokenFile
	if err := statement.DecodeStrict(data, &file); err != nil {
		return broker.Host{}, fmt.Errorf("token file: %w", err)
	}
	enrolment, err := checkTokenFile(file)
	if err != nil {
		return broker.Host{}, err
	}
	token := enrolment.TokenBody
	if now := statement.TimeOf(s.now()); now > token.Expires || now > token.NotAfter {
		return broker.Host{},
			fmt.Errorf("the token expired at %s: ask an operator to run pim-ssh host add %s",
				token.Expires, token.Name)
	}
	if err := s.removeHostFiles(s.filesReplacedBy(enrolment)); err != nil {
		return broker.Host{}, err
	}
	if err := s.newIdentity(keyType, random); err != nil {
		return broker.Host{}, err
	}
	for i, p := range enrolment.Chain.Proofs() {
		if err := s.PutJSON(p, PolicyDir, PolicyName(uint64(i+1))); err != nil {
			return broker.Host{}, err
		}
	}
	if !s.Has(NewestPolicyFile) { // one that stayed may name a later revision
		err = s.PutJSON(enrolment.Chain.Ref(), NewestPolicyFile)
	}
	err = errors.Join(err, s.Put([]byte(machineID.String()+"\n"), machineFile), s.Put(data, EnrolmentFile))
	return enrolment.Host, err
}

// enrolledAlready returns an error that says what has to happen before another enrolment. It never suggests deleting
// the whole spool, because the tombstones have to stay.
func (s *Spool) enrolledAlready() error {
	if !s.Has(EnrolledFile) {
		return fmt.Errorf("this host is already enrolled, but no broker has answered yet; it accepts a new token "+
			"once the brokers refuse the old one (see pim-hostd doctor); if no broker will ever answer, delete %s first",
			s.Path(EnrolmentFile))
	}
	name := "NAME"
	if _, host, err := s.Policy(); err == nil {
		name = string(host.Name)
	}
	return fmt.Errorf("this host is already enrolled; to change its labels, a steward runs: pim-ssh host label %s "+
		"KEY=VALUE; to enrol it as a new host, an operator must remove it first: pim-ssh host remove %[1]s --why TEXT", name)
}

func (s *Spool) newIdentity(keyType statement.KeyType, random io.Reader) error {
	private, _, err := keyType.NewKey(random)
	if err != nil {
		return fmt.Errorf("identity key: %w", err)
	}
	block, err := ssh.MarshalPrivateKey(private, "pim-ssh host")
	if err != nil {
		return fmt.Errorf("identity key: %w", err)
	}
	return s.Put(pem.EncodeToMemory(block), identityFile)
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

func (s *Spool) loadIdentity() (crypto.Signer, error) {
	data, err := s.Read(identityFile)
	if err != nil {
		return nil, fmt.Errorf("identity key: %w", err)
	}
	key, err := statement.ParsePrivateKey(data)
	if err != nil {
		return nil, fmt.Errorf("identity key: %w", err)
	}
	return key, nil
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

// PublicKey returns the public half of a key in the form that statements use.
func PublicKey(private crypto.Signer) (statement.Key, error) {
	return statement.KeyOfPublic(private.Public())
}

// ReadAddresses returns the addresses in this host's token, which people's ssh dials. A host that is not enrolled has
// none.
func ReadAddresses(dir string, log *slog.Logger) []string {
	enrolment, err := (&Spool{dir: dir, log: log}).LoadEnrolment()
	if err != nil {
		return nil
	}
	return enrolment.TokenBody.Addresses
}

// ReadPoolTokenTime returns when this host's token was made; zero unless it is one of a pool. It only reads.
func ReadPoolTokenTime(dir string, log *slog.Logger) statement.Time {
	enrolment, err := (&Spool{dir: dir, log: log}).LoadEnrolment()
	if err != nil || enrolment.TokenBody.Pool == "" {
		return 0
	}
	return enrolment.TokenBody.Created
}
