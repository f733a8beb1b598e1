package invite

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"

	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// Limits of a mailbox.
const (
	MaxLife    = 7 * statement.Day
	MaxMessage = 32 << 10                         // maximum size in bytes of Mail.Letter or Mail.Reply
	MaxSealed  = nonceSize + MaxMessage + tagSize // MaxMessage after encryption
)

const nonceSize, tagSize = 12, 16

// Mail is the content of a join code's mailbox, through which the code's creator and its user exchange one message
// each. The broker at the code's address stores it.
type Mail struct {
	Letter []byte // the message from the join code's creator; for a host's code, erased after the reply
	Reply  []byte // from whoever used the join code first; nil until then
}

// SealedMail is Mail as a broker sees it: encrypted and authenticated with keys derived from the join code.
type SealedMail struct {
	Letter []byte `json:"letter"`
	Reply  []byte `json:"reply,omitempty"`
}

// Mailbox returns the ID of the join code's mailbox.
func (l Line) Mailbox() statement.Hash { return l.Derive("mailbox") }

// SealLetter encrypts the message from the join code's creator.
func (l Line) SealLetter(letter []byte) []byte { return l.seal("letter", letter) }

// SealReply encrypts a reply. The same reply gives the same bytes, so that a broker recognises a repetition.
func (l Line) SealReply(reply []byte) []byte { return l.seal("reply", reply) }

// Open decrypts a mailbox. It fails unless each part was written by someone who has the join code.
func (l Line) Open(sealed SealedMail) (mail Mail, err error) {
	if isErased := l.Kind == Host && len(sealed.Letter) == 0 && len(sealed.Reply) > 0; !isErased {
		mail.Letter, err = l.open("letter", sealed.Letter)
	}
	if err == nil && len(sealed.Reply) > 0 {
		mail.Reply, err = l.open("reply", sealed.Reply)
	}
	if err != nil {
		return Mail{}, err
	}
	return mail, nil
}

// seal encrypts a message. The nonce is derived from the message, so two different messages never share a nonce.
func (l Line) seal(part string, message []byte) []byte {
	nonce := l.mac(part+" nonce", message)[:nonceSize:nonceSize]
	return l.cipher(part).Seal(nonce, nonce, message, nil)
}

func (l Line) mac(purpose string, message []byte) []byte {
	key := l.Derive(purpose)
	mac := hmac.New(sha256.New, key[:])
	mac.Write(message)
	return mac.Sum(nil)
}

func (l Line) open(part string, sealed []byte) ([]byte, error) {
	if len(sealed) >= nonceSize && len(sealed) <= MaxSealed {
		if message, err := l.cipher(part).Open([]byte{}, sealed[:nonceSize], sealed[nonceSize:], nil); err == nil {
			return message, nil
		}
	}
	return nil, refusal.Refusef(refusal.Denied, "tell an operator, and get a new join code from "+commands[l.Kind].prints,
		"the broker at %s returned a forged or damaged %s for this join code", l.Address, part)
}

func (l Line) cipher(part string) cipher.AEAD {
	key := l.Derive(part + " key")
	block, _ := aes.NewCipher(key[:]) // cannot fail, because the key size is valid
	aead, _ := cipher.NewGCM(block)   // cannot fail with AES's block size
	return aead
}
