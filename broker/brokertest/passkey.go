package brokertest

import (
	"bytes"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// Page is the URL of the mobile approval server that the test passkeys are bound to.
const Page policy.Page = "https://approve.example"

// Passkey returns a user's passkey for Page.
func Passkey(p statement.Person) signtest.Passkey {
	return signtest.NewPasskey(string(p), string(Page))
}

// AddPasskeys adds the test's mobile approval server (Page) to a policy, and gives each of the users a passkey.
func AddPasskeys(doc *policy.Document, people ...statement.Person) {
	doc.Page = Page
	for _, p := range people {
		entry := doc.People[p]
		entry.Passkeys = []statement.Key{Passkey(p).Key()}
		doc.People[p] = entry
	}
}

// Tap signs a payload with a passkey. Unlike statement.Sign, it does not validate the payload, so tests can sign
// invalid messages.
func (d *Deployment) Tap(key signtest.Passkey, kind statement.Kind, payload []byte) statement.Proof {
	d.T.Helper()
	signature, err := sshsig.Sign(bytes.NewReader(payload), key, sshsig.HashSHA512, kind.Namespace())
	d.must(err)
	return statement.Proof{Payload: payload, Signatures: [][]byte{signature.Marshal()}}
}

// ApproveBy returns a user's approval, signed by a passkey.
func (d *Deployment) ApproveBy(p statement.Person, key signtest.Passkey, request statement.Proof) statement.Proof {
	d.T.Helper()
	return d.Tap(key, statement.KindDecision, d.Approve(p, request, nil).Payload)
}
