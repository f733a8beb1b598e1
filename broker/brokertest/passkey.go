package brokertest

import (
	"bytes"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Page is where the passkeys of AddPasskeys sign.
const Page policy.Page = "https://approve.example"

// Passkey returns a person's passkey on Page.
func Passkey(p statement.Person) signtest.Passkey {
	return signtest.NewPasskey(string(p), string(Page))
}

// AddPasskeys names Page in a policy, and lists a passkey for each of the people.
func AddPasskeys(doc *policy.Document, people ...statement.Person) {
	doc.Page = Page
	for _, p := range people {
		entry := doc.People[p]
		entry.Passkeys = []statement.Key{Passkey(p).Key()}
		doc.People[p] = entry
	}
}

// Tap signs whatever a page asks for, also what statement.Sign would refuse.
func (d *Deployment) Tap(key signtest.Passkey, kind statement.Kind, payload []byte) statement.Proof {
	d.T.Helper()
	signature, err := sshsig.Sign(bytes.NewReader(payload), key, sshsig.HashSHA512, kind.Namespace())
	d.must(err)
	return statement.Proof{Payload: payload, Signatures: [][]byte{signature.Marshal()}}
}

// ApproveBy returns a person's approval, signed by a passkey.
func (d *Deployment) ApproveBy(p statement.Person, key signtest.Passkey, request statement.Proof) statement.Proof {
	d.T.Helper()
	return d.Tap(key, statement.KindDecision, d.Approve(p, request, nil).Payload)
}
