package storage

import (
	"cmp"
	"crypto"
	"encoding/pem"
	"errors"
	"fmt"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// This file stores the host's identity key, with which the host signs its enrolment and its reports. The key plays no
// part in verifying grants.

func encodeIdentity(private crypto.Signer) ([]byte, error) {
	block, err := ssh.MarshalPrivateKey(private, "pim-ssh host")
	if err != nil {
		return nil, fmt.Errorf("identity key: %w", err)
	}
	return pem.EncodeToMemory(block), nil
}

func (s *AgentDir) putIdentity(private crypto.Signer) error {
	data, err := encodeIdentity(private)
	if err != nil {
		return err
	}
	return s.Put(data, identityFile)
}

func (s *AgentDir) loadIdentity() (crypto.Signer, error) {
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

// PublicKey returns the public half of a key in the form that signed messages use.
func PublicKey(private crypto.Signer) (statement.Key, error) {
	return statement.KeyOfPublic(private.Public())
}

// IsKey reports whether two halves belong to one key.
func IsKey(private crypto.Signer, public statement.Key) bool {
	key, err := PublicKey(private)
	return err == nil && key == public
}

// Sign returns this host's enrolment message, signed with the token's secret and the identity key.
func (e Enrolment) Sign(head statement.Head, machineID statement.Hash, hostKeys []statement.Key) (statement.Proof, error) {
	token, _, tokenErr := statement.OpenAs[statement.HostToken](e.Token)
	secret, secretErr := token.Key.SignerFromSeed(e.Secret)
	public, publicErr := PublicKey(e.Identity)
	identity, identityErr := ssh.NewSignerFromKey(e.Identity)
	hostKeys, keysErr := e.Chain.Current().HostKeysToReport(hostKeys)
	if err := cmp.Or(tokenErr, secretErr, publicErr, identityErr, keysErr); err != nil {
		return statement.Proof{}, err
	}
	signers := []ssh.Signer{secret, identity}
	if e.Former != nil {
		former, err := ssh.NewSignerFromKey(e.Former)
		if err != nil {
			return statement.Proof{}, err
		}
		signers = append(signers, former)
	}
	return statement.Sign(statement.Enrolment{Head: head, Token: e.Token, MachineID: machineID, Identity: public,
		HostKeys: hostKeys, LastReport: e.LastReport}, signers...)
}

// TakeIdentity makes an enrolment of the same machine the current one, and keeps the machine's policy and grants. Call
// it only while no agent runs. It can be repeated after a crash.
func (s *AgentDir) TakeIdentity(e Enrolment) error {
	s.Discard(StandingPrivilegesFile) // brokers keep only the report that the current identity has signed
	s.Discard(SumsFile)
	return errors.Join(s.PutNumber(sequenceFile, 0), s.putIdentity(e.Identity), s.putEnrolment(e))
}
