package link

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"time"
)

// HandshakePrefix starts the data that a TLS 1.3 client signs; the hash of the handshake follows (RFC 8446, 4.4.3). No
// signed message or certificate starts with it.
const HandshakePrefix = spaces + spaces + "TLS 1.3, client CertificateVerify\x00"

const spaces = "                                " // 32 spaces

// askPause is the minimum time between two answers to the uplink, so that it cannot keep the agent busy.
const askPause = 5 * time.Millisecond

// signHandshakes signs TLS handshakes for the uplink, until the connection ends. The uplink sends only the hash and the
// agent adds the prefix, so a signature is useless for anything but a handshake. Any other message ends the session.
func signHandshakes(c *conn, identity crypto.Signer) {
	defer c.close()
	var digest crypto.Hash // stays zero for Ed25519, which signs the message itself
	if key, is := identity.(*ecdsa.PrivateKey); is {
		digest = map[int]crypto.Hash{256: crypto.SHA256, 384: crypto.SHA384}[key.Params().BitSize]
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
