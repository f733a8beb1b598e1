package keys

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"testing"

	"golang.org/x/crypto/ssh"
)

func TestCorruptPrivateKeyIsDetectedWithOrWithoutChecksum(t *testing.T) {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{7}, ed25519.SeedSize))
	for _, comment := range []string{"of an older release", checksum(key)} {
		block, err := ssh.MarshalPrivateKey(key, comment)
		if err != nil {
			t.Fatal(err)
		}
		if !key.Equal(parseKey(pem.EncodeToMemory(block))) {
			t.Errorf("%s: the intact key is refused", comment)
		}
		for i := range block.Bytes {
			block.Bytes[i] ^= 1
			if parsed := parseKey(pem.EncodeToMemory(block)); parsed != nil && !key.Equal(parsed) {
				t.Errorf("%s: damage to byte %d gives another key", comment, i)
			}
			block.Bytes[i] ^= 1
		}
	}
}
