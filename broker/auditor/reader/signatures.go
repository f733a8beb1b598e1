package reader

import (
	"strings"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// signatures returns a text for display that says who signed an event's message, and reports whether the event passed
// verification. The "failed" argument is the index of the log's first event that did not pass.
func signatures(e verifylog.Event, failed uint64) (text string, holds bool) {
	proof, signed := event.ProofOf(e.Event)
	switch {
	case e.Index == failed:
		return "FAILED", false
	case !signed && e.Index > failed:
		return "follows an event that failed verification", false
	case !signed:
		return "derived from the signed messages", true
	}

	var keys []string
	signers, err := openSigners(proof, e.Event)
	if err != nil {
		return "INVALID: " + err.Error(), false
	}
	for _, signer := range signers {
		name := signer.Key.Fingerprint()
		if person, held := e.Chain.Current().KeyOrPasskeyOwner(signer.Key); held {
			name = string(person) + " " + name
		}
		keys = append(keys, name)
	}

	text = "valid: " + strings.Join(keys, "; ")
	if e.Index > failed {
		return text + "; but an earlier event failed verification", false
	}
	return text, true
}

func openSigners(proof statement.Proof, e event.Event) ([]statement.Signer, error) {
	if event.HasPolicy(e) {
		return statement.OpenPayload(statement.KindPolicy, proof)
	}
	o, err := statement.Open(proof)
	return o.Signers, err
}
