package link

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"time"
)

// HandshakePrefix begins what a TLS 1.3 client signs; the hash of the handshake follows (RFC 8446, 4.4.3). No statement
// and no certificate begins so.
const HandshakePrefix = spaces + spaces + "TLS 1.3, client CertificateVerify\x00"

const spaces = "                                " // 32

// askPause is the least time between two answers to the uplink's questions, so that it cannot keep root busy.
const askPause = 5 * time.Millisecond

// signHandshakes lets the uplink prove the host's identity to brokers, until the connection ends. The uplink sends only
// the hash, and root puts the prefix before it: so no signature is good for anything but a handshake. Any other message
// ends the session.
func signHandshakes(c *conn, identity crypto.Signer) {
	defer c.close()
	var digest crypto.Hash // none: Ed25519 signs the message itself
	if _, is := identity.(*ecdsa.PrivateKey); is {
		digest = crypto.SHA256
	}
	for {
		hash, err := c.expect(KindAsk, sha512.Size384, 0)
		if err != nil || (len(hash) != sha256.Size && len(hash) != sha512.Size384) {
			return
		}
		signature, err := crypto.SignMessage(identity, rand.Reader, append([]byte(HandshakePrefix), hash...), digest)
		if err != nil || c.write(KindReply, signature) != nil {
			return
		}
		time.Sleep(askPause)
	}
}
