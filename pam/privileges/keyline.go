package privileges

import (
	"encoding/base64"
	"regexp"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/protocol/hostprivileges"
)

// keyLine is a line of a file with keys.
type keyLine struct {
	hostprivileges.Key
	public  ssh.PublicKey
	changed time.Time // the file's modification time
}

const keyOption = `(?:"(?:\\"|[^"])*"|[^\s",])+`

var (
	keyOptions = regexp.MustCompile(keyOption)
	anyKeyLine = regexp.MustCompile(`^(?:((?:,|` + keyOption + `)+)\s+)??(\w[\w@.-]*)\s+(AAAA\S{16,})\s*(.*)`)
)

// parseKeyLine parses a line of authorized_keys. It also accepts keys that x/crypto refuses, because sshd may accept
// them.
func parseKeyLine(line string) (k keyLine, isKey bool) {
	var err error
	line = strings.TrimSpace(line)
	k.public, k.Comment, k.Options, _, err = ssh.ParseAuthorizedKey([]byte(line))
	if err != nil {
		fields := anyKeyLine.FindStringSubmatch(line)
		if fields == nil || line[0] == '#' {
			return k, false
		}
		blob, err := base64.StdEncoding.DecodeString(fields[3])
		if err != nil {
			return k, false
		}
		k.Options = keyOptions.FindAllString(fields[1], -1)
		k.public = unknownKey{name: fields[2], blob: blob}
		k.Comment = fields[4]
	}

	k.Key.Key = strings.TrimSpace(string(ssh.MarshalAuthorizedKey(k.public)))
	return k, true
}

// unknownKey is a key that x/crypto cannot parse. It has a type and a fingerprint, but cannot verify signatures.
type unknownKey struct {
	ssh.PublicKey
	name string
	blob []byte
}

func (k unknownKey) Type() string    { return k.name }
func (k unknownKey) Marshal() []byte { return k.blob }
