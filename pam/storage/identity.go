package storage

import (
	"cmp"
	"crypto"
	"encoding/pem"
	"fmt"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// This file stores the host's identity key, with which the host signs its enrolment and its reports. The key plays no
// part in verifying grants.

func (s *AgentDir) putIdentity(private crypto.Signer) error {
	block, err := ssh.MarshalPrivateKey(private, "pim-ssh host")
	if err != nil {
		return fmt.Errorf("identity key: %w", err)
	}
	return s.Put(pem.EncodeToMemory(block), identityFile)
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
	return statement.Sign(statement.Enrolment{Head: head, Token: e.Token, MachineID: machineID, Identity: public,
		HostKeys: hostKeys}, secret, identity)
}
