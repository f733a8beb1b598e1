package event

import (
	"bytes"

	"pim-ssh/broker/statement"
)

// PasskeyOf returns the passkey that signed a proof, or the zero Signer if another kind of key did. It skips verifying
// other signatures, because an audit log has so many.
func PasskeyOf(p statement.Proof) statement.Signer {
	if len(p.Signatures) == 0 || !bytes.Contains(p.Signatures[0], []byte(statement.PasskeyFormat)) {
		return statement.Signer{}
	}
	o, err := statement.Open(p)
	if err != nil || !o.Signers[0].ByPasskey() {
		return statement.Signer{}
	}
	return o.Signers[0]
}
