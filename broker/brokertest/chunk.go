package brokertest

import (
	"crypto/rand"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// recipient is an age public key whose private key no test has.
const recipient policy.Recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

// WithRecordings makes a policy keep recordings for 30 days.
func WithRecordings(doc *policy.Document) {
	doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{recipient}, Keep: 30 * statement.Day}
}

// Header returns the header of a new recording that begins now.
func (d *Deployment) Header(host statement.HostName, grant broker.GrantID) recording.Header {
	return recording.Header{Deployment: d.Chain.Deployment(), Host: host, Grant: grant, Session: "s-1", Service: "sshd",
		Account: "root", Recording: statement.RecordingID(strings.ToLower(rand.Text())), Began: Now(), Until: Now()}
}

// Chunk returns an encrypted and signed chunk of a session recording, with the given number of bytes of content. A real
// chunk contains the hash of the previous chunk, but this one contains a dummy hash.
func (d *Deployment) Chunk(h recording.Header, number uint64, bytes int, host ssh.Signer) recording.Piece {
	d.T.Helper()
	h.Number = number
	if number > 1 {
		h.Previous = statement.Hash{1}
	}
	piece, err := recording.Seal(h, make([]byte, bytes), []policy.Recipient{recipient}, host)
	d.must(err)
	return piece
}
