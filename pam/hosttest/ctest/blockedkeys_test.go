//go:build root

package ctest

import (
	"encoding/base64"
	"encoding/binary"
	"net/url"
	"strings"
	"testing"
)

const (
	runList  = " /run/pim-ssh/blocked-keys="
	diskList = " /var/lib/pim-ssh/blocked-keys="
	blocked  = "log refused: the login as alice; exit 1"

	ed25519Certificate = "ssh-ed25519-cert-v01@openssh.com"
)

// sshStrings encodes each string as SSH does: its length in four bytes, then its content.
func sshStrings(all ...string) string {
	var blob []byte
	for _, s := range all {
		blob = binary.BigEndian.AppendUint32(blob, uint32(len(s)))
		blob = append(blob, s...)
	}
	return string(blob)
}

// signedBy returns a certificate from the given CA, for the key with these fields. It has no signature, because the
// module never reads that.
func signedBy(ca, certificateType string, fields ...string) string {
	serialAndType := strings.Repeat("s", 8+4)
	validity := strings.Repeat("v", 8+8)
	return sshStrings(certificateType, "nonce") + sshStrings(fields...) +
		serialAndType + sshStrings("key id", "principals") +
		validity + sshStrings("options", "extensions", "reserved", ca)
}

// keyLine returns a line of authorized_keys, escaped for use in a script. The module reads the key's type from the blob.
func keyLine(blob string) string {
	return url.PathEscape("type " + base64.StdEncoding.EncodeToString([]byte(blob)) + "\n")
}

// loginWith returns the part of a script that opens a session for a login with these keys.
func loginWith(blobs ...string) string {
	words := " keys="
	for _, blob := range blobs {
		words += "publickey%20" + keyLine(blob)
	}
	return words + " open"
}

func TestBlockedKeysAreFoundInEveryForm(t *testing.T) {
	stolen := sshStrings("ssh-ed25519", "stolen")
	other := sshStrings("ssh-ed25519", "honest")
	unknown := sshStrings("ssh-new", "stolen")
	list := runList + keyLine(stolen)
	rsa := runList + keyLine(sshStrings("ssh-rsa", "e", "n"))
	const tooLong = "\x00\x00\xff\xff"

	run(t, "", []scenario{
		{"the key", list + loginWith(stolen), blocked},
		{"another key", list + loginWith(other), "ok"},
		{"a longer key that begins with it", list + loginWith(sshStrings("ssh-ed25519", "stolen too")), "ok"},
		{"the first of two keys", list + loginWith(stolen, other), blocked},
		{"the second of two keys", list + loginWith(other, stolen), blocked},
		{"a certificate for it", list + loginWith(signedBy(other, ed25519Certificate, "stolen")), blocked},
		{"a certificate by it", list + loginWith(signedBy(stolen, ed25519Certificate, "honest")), blocked},
		{"a certificate of other keys", list + loginWith(signedBy(other, ed25519Certificate, "honest")), "ok"},
		{"a newer certificate by it", list + loginWith(signedBy(stolen, "ssh-new-cert-v01", "honest")), blocked},
		{"a type that ends at a NUL", list + loginWith(sshStrings("ssh-ed25519\x00x", "stolen")), blocked},
		{"numbers with leading zeros", rsa + loginWith(sshStrings("ssh-rsa", "\x00e", "\x00\x00n")), blocked},
		{"a number that is zero", rsa + loginWith(sshStrings("ssh-rsa", "\x00", "n")), "ok"},
		{"a key that differs in its last field", rsa + loginWith(sshStrings("ssh-rsa", "e", "m")), "ok"},
		{"the same point on another curve", runList + keyLine(sshStrings("ecdsa-sha2-nistp256", "nistp256", "point")) +
			loginWith(sshStrings("ecdsa-sha2-nistp384", "nistp384", "point")), "ok"},
		{"the type with the most fields", runList + keyLine(sshStrings("ssh-dss", "p", "q", "g", "y")) +
			loginWith(sshStrings("ssh-dss", "p", "q", "g", "y")), blocked},
		{"a type that the module does not know", runList + keyLine(unknown) + loginWith(unknown), blocked},
		{"nothing is read after a length that is too long", list +
			loginWith(sshStrings(ed25519Certificate)+tooLong+sshStrings("stolen")), "ok"},
		{"a listed certificate blocks its key", runList + keyLine(signedBy(other, ed25519Certificate, "stolen")) +
			loginWith(stolen), blocked},
		{"a host that observes", list + observing + loginWith(stolen), "log would refuse,; ask O+keys; ok"},
	})
}

func TestBlockedKeysAreReadFromDiskUnlessTheCopyInRunDirIsCurrent(t *testing.T) {
	const current = " /run/pim-ssh/blocked-keys-current= "
	stolen := sshStrings("ssh-ed25519", "stolen")
	line := keyLine(stolen)
	other := keyLine(sshStrings("ssh-ed25519", "honest"))
	login := loginWith(stolen)

	run(t, "", []scenario{
		{"the list on disk after a reboot", diskList + line + login, blocked},
		{"the list on disk beside an older one in /run", runList + other + diskList + line + login, blocked},
		{"a current list in /run", current + runList + line + login, blocked},
		{"not the disk if /run is current", current + runList + diskList + line + login, "ok"},
		{"a key between others", runList + other + line + other + login, blocked},
		{"a key after damaged lines", runList + "damaged%0atype%20!%0a" + line + login, blocked},
		{"damaged lines block nothing", runList + "damaged%0atype%20!%0a" + login, "ok"},
		{"a list that is a device", runList + line + " devices" + login, "ok"},
		{"a list that cannot be checked", runList + line + " fail=fstat" + login, "ok"},
		{"without a standard input", runList + line + " drop=0" + login, blocked},
		{"an unusable list is closed, also as descriptor 0", runList + diskList + line + " fail=fstat:1 drop=0" + login,
			"closes 0; " + blocked},
	})
}
