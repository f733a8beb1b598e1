package link

import (
	"crypto/ed25519"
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
func signHandshakes(c *conn, identity ed25519.PrivateKey) {
	defer c.close()
	for {
		hash, err := c.expect(KindAsk, sha512.Size384, 0)
		if err != nil || len(hash) != sha256.Size && len(hash) != sha512.Size384 {
			return
		}
		if c.write(KindReply, ed25519.Sign(identity, append([]byte(HandshakePrefix), hash...))) != nil {
			return
		}
		time.Sleep(askPause)
	}
}
