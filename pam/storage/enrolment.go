package storage

import (
	"crypto"
	"errors"
	"fmt"
	"io/fs"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// TokenFile is what `pim-ssh host token` writes and `pim-hostd enrol` reads: the policy that an operator's CLI
// verified, the token that this operator signed, and a one-time secret that no broker ever sees.
type TokenFile struct {
	Chain  []statement.Proof `json:"chain"`  // all policy revisions, starting with the first
	Token  statement.Proof   `json:"token"`  // the operator's signed host token
	Secret []byte            `json:"secret"` // the seed of the one-time key; Token contains the public key
}

// Enrolment is a verified token file together with the host's own identity.
type Enrolment struct {
	Host     broker.Host // this host, with its labels under the policy in Chain
	Identity crypto.Signer

	Token       statement.Proof
	TokenBody   statement.HostToken // the decoded content of Token
	TokenSigner statement.Key
	Secret      []byte
	Chain       policy.Chain

	// The identity that the token replaces, if any, and the number of its last report. They are kept so that the host
	// can enrol again after the brokers were restored from an older backup.
	Former     crypto.Signer
	LastReport uint64

	history policy.Chain        // like Chain, but including the revisions that the agent has saved since
	saved   statement.PolicyRef // the newest revision in HistoryFiles; zero if those files need repair
}

// checkTokenFile verifies a token file: its policy revisions follow each other, an operator in that policy signed the
// token, and the secret belongs to the token. It does not check whether the token has expired: only Enrol does.
func checkTokenFile(data []byte) (Enrolment, error) {
	var file TokenFile
	if err := statement.DecodeStrict(data, &file); err != nil {
		return Enrolment{}, fmt.Errorf("token file: %w", err)
	}
	chain, err := policy.Verify(file.Chain)
	if err != nil {
		return Enrolment{}, fmt.Errorf("token file: %w", err)
	}
	return checkToken(file, chain)
}

func checkToken(file TokenFile, chain policy.Chain) (Enrolment, error) {
	fail := func(err error) (Enrolment, error) { return Enrolment{}, fmt.Errorf("token file: %w", err) }
	verified, err := hostverify.VerifyToken(chain, file.Token)
	if err != nil {
		return fail(explainTokenRefusal(err))
	}
	token := verified.Body()

	if _, err := token.Key.SignerFromSeed(file.Secret); err != nil {
		return fail(errors.New("its secret does not match the token"))
	}

	host := broker.Host{
		Name:     token.Name,
		Labels:   chain.Current().LabelsOf(token.Name, token.Pool, token.Labels),
		Admitted: token.AdmittedAt(),
	}
	return Enrolment{
		Host:        host,
		Token:       file.Token,
		TokenBody:   token,
		TokenSigner: verified.Signer(),
		Secret:      file.Secret,
		Chain:       chain,
	}, nil
}

// savedEnrolment is the content of EnrolmentFile.
type savedEnrolment struct {
	TokenFile

	// Policy is set instead of Chain if the policy history is long. It names a revision in the enrolledHistory file.
	Policy statement.PolicyRef `json:"policy,omitzero"`

	Former     []byte `json:"former,omitzero"` // in the format of identityFile
	LastReport uint64 `json:"last_report,omitzero"`
}

// putEnrolment saves an enrolment and its policy.
func (s *AgentDir) putEnrolment(e Enrolment) (err error) {
	file := savedEnrolment{Token: e.Token, Secret: e.Secret, LastReport: e.LastReport}
	if e.Former != nil {
		if file.Former, err = encodeIdentity(e.Former); err != nil {
			return err
		}
	}
	if e.Chain.IsLong() {
		file.Policy = e.Chain.Ref()
		if err := s.Put(policy.Save(e.Chain), enrolledHistory); err != nil {
			return err
		}
	} else {
		file.Chain = e.Chain.Proofs()
	}
	return s.PutJSON(file, EnrolmentFile)
}

// LoadEnrolment reads the enrolment of this host, and verifies its token again.
func (s *AgentDir) LoadEnrolment() (Enrolment, error) {
	data, err := s.Read(EnrolmentFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Enrolment{}, ErrNotEnrolled
	}
	if err != nil {
		return Enrolment{}, fmt.Errorf("state directory: %w", err)
	}

	history, needsRepair := s.loadHistory()
	enrolment, err := s.decodeEnrolment(data, history)
	if err != nil {
		return Enrolment{}, fmt.Errorf("%s: %w", s.Path(EnrolmentFile), err)
	}
	if !needsRepair {
		enrolment.saved = history.Ref()
	}
	enrolment.Identity, err = s.loadIdentity()
	return enrolment, err
}

func (s *AgentDir) decodeEnrolment(data []byte, history policy.Chain) (Enrolment, error) {
	var file savedEnrolment
	err := statement.DecodeStrict(data, &file)
	chain := history.Until(file.Policy.Revision)
	switch {
	case err != nil:
	case file.Policy.Revision == 0:
		chain, err = policy.Verify(file.Chain)
	case chain.Ref() != file.Policy:
		saved, _ := s.Read(enrolledHistory) // an unreadable file fails the check below
		chain, _ = policy.Load(saved)
		chain = chain.Until(file.Policy.Revision)
		if chain.Ref() != file.Policy {
			err = fmt.Errorf("every copy of the policy history is damaged or missing; copy %s from another host", s.Path(HistoryFiles[0]))
		}
	}
	if err != nil {
		return Enrolment{}, err
	}

	e, err := checkToken(file.TokenFile, chain)
	if err == nil && file.Former != nil {
		e.LastReport = file.LastReport
		e.Former, err = statement.ParsePrivateKey(file.Former)
	}
	e.history = chain
	// Use the saved policy history only if it contains the revision that the token refers to. It may belong to an
	// earlier enrolment, because older releases do not delete it when a host enrols again.
	if history.Place(chain.Ref()) == policy.Known {
		e.history = history
	}
	return e, err
}

// CheckMachine returns ErrOtherMachine if the state directory was created with a different machine-id, as on a clone.
// If the directory has no saved machine-id yet, it saves this machine's.
func (s *AgentDir) CheckMachine(machineID statement.Hash) error {
	data, err := s.Read(machineFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.Put([]byte(machineID.String()+"\n"), machineFile)
	case err != nil:
		return fmt.Errorf("state directory: %w", err)
	case string(data) != machineID.String()+"\n":
		return ErrOtherMachine
	}
	return nil
}

// ErrNotEnrolled means that the state directory has no enrolment. A damaged enrolment gives a different error.
var ErrNotEnrolled = errors.New("this host is not enrolled; run pim-hostd join CODE, or pim-hostd enrol TOKENFILE")
