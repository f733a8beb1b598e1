package event

import (
	"bytes"

	"pim-ssh/broker/statement"
)

// PasskeyOf returns the passkey that signed a message, or the zero Signer if another kind of key did. It verifies the
// signature only if it has the passkey format, because verifying every signature in an audit log would be slow.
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
