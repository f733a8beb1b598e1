package pool

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool/trustroot"
	"pim-ssh/pam/storage"
)

// failureFile records why the last token renewal failed. It is kept in /run, because the cause may be that the disk is
// full or read-only.
const failureFile = "pool-renewal-failed"

// Failure says why the last token renewal failed. pim-hostd doctor reports it as a finding.
type Failure struct {
	Why        string `json:"why"`
	OldAddress string `json:"old_address"` // the address in the host's token; set only if the machine's address has changed since
}

// commandError is an error of token_command. It has the command's output, which must stay out of the audit log.
type commandError struct{ error }

func (e commandError) Unwrap() error { return e.error }

// noteRenewal saves why a renewal failed, for doctor. If failed is nil, it clears the saved failure.
func (m *Machine) noteRenewal(held storage.Enrolment, chain policy.Chain, failed error) {
	path := filepath.Join(m.RunDir, failureFile)
	var err error
	if failed == nil {
		err = atomicfile.RemoveNoSync(path)
	} else {
		// This cannot fail, because Failure has only strings.
		data, _ := json.Marshal(m.failureOf(held, chain, failed), jsontext.AllowInvalidUTF8(true), jsontext.EscapeForHTML(true))
		// Write in place, not atomically. If /run is full, this still creates an empty file, which LastFailure treats
		// as a failure.
		err = os.WriteFile(path, data, 0o600)
	}
	if err != nil {
		m.Log.Error("cannot note the result of the renewal for doctor", "error", err)
	}
}

func (m *Machine) failureOf(held storage.Enrolment, chain policy.Chain, failed error) Failure {
	f := Failure{Why: fmt.Sprintf("%.300s", failed)}
	if _, is := errors.AsType[commandError](failed); is {
		f.Why = "token_command failed"
	}
	pool, listed := chain.Current().Pools[m.Name]
	if address, _ := m.addressIn(pool); listed && address != held.TokenBody.Addresses[0] {
		f.OldAddress = held.TokenBody.Addresses[0]
	}
	return f
}

// LastFailure returns why the last token renewal failed. It returns the zero Failure if that renewal succeeded, or if
// there has been none since the machine booted.
func LastFailure(runDir string) Failure {
	data, err := os.ReadFile(filepath.Join(runDir, failureFile))
	var f Failure
	if err == nil && json.Unmarshal(data, &f) != nil {
		return Failure{Why: "the cause could not be saved"}
	}
	return f
}

// ImageExpires returns when the signed policy file at s.Chain expires. After that, new machines that boot with this
// file cannot enrol. It returns zero if the file cannot be read.
func (s Settings) ImageExpires() statement.Time {
	chain, _ := trustroot.ReadFile(s.Chain) // an enrolled host does not need the file
	return chain.Current().Expires
}
