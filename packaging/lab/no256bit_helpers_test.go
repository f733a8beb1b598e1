//go:build lab && (medium || slow)

package lab

import (
	"archive/tar"
	"bytes"
	"encoding/base64"
	"io"
	"regexp"
	"strings"
	"testing"
)

const (
	no256BitTLS = "GODEBUG=tlsauth=no256ecc,tlskex=no256ecc"
	no256BitSSH = `KexAlgorithms ecdh-sha2-nistp384
CASignatureAlgorithms ecdsa-sha2-nistp384
HostKeyAlgorithms ecdsa-sha2-nistp384
PubkeyAcceptedAlgorithms ecdsa-sha2-nistp384,ecdsa-sha2-nistp384-cert-v01@openssh.com
`
)

// forbid256BitOnDesk gives every user a P-384 key under the old key's name, and turns off 256-bit curves in ssh and
// pim-ssh.
func (s team) forbid256BitOnDesk(t *testing.T) {
	s.Put(t, "desk", "/etc/ssh/ssh_config.d/40-no256.conf", 0o644, []byte(no256BitSSH))
	s.sh(t, "desk", "mkdir /opt/bin; mv /usr/local/bin/pim-ssh /opt/bin")
	s.Put(t, "desk", "/usr/local/bin/pim-ssh", 0o755, []byte("#!/bin/sh\n"+no256BitTLS+` exec /opt/bin/pim-ssh "$@"`+"\n"))
	for user := range strings.FieldsSeq(s.sh(t, "desk", "cd /home; ls */.ssh/id_ed25519 | cut -d/ -f1")) {
		s.As(t, user, "sh", "-ec", `cd .ssh; for key in id_ed25519 $(ls cloud); do
			rm $key $key.pub; ssh-keygen -q -t ecdsa -b 384 -N '' -f $key; done; ssh-add -D; ssh-add id_ed25519`).Want(t, 0)
	}
}

// forbid256BitOnVM gives sshd only a P-384 key, and turns off 256-bit curves in it and in our programs.
func (s team) forbid256BitOnVM(t *testing.T, machine string) {
	s.Put(t, machine, "/etc/ssh/sshd_config.d/40-no256.conf", 0o644, []byte(no256BitSSH))
	s.sh(t, machine, `rm /etc/ssh/ssh_host_*; ssh-keygen -q -t ecdsa -b 384 -N '' -f /etc/ssh/ssh_host_ecdsa_key
		echo `+no256BitTLS+` >>/etc/environment; systemctl set-environment `+no256BitTLS+`; systemctl restart ssh`)
}

var (
	base64Text = regexp.MustCompile(`(?:[A-Za-z0-9+/]{16,}\n?)+`)
	// The patterns are ssh's Ed25519 and P-256 keys, age's stanza and keys, and Ed25519 in PKCS #8.
	keyOf256Bits = regexp.MustCompile("\x00\x0bssh-ed25519\x00|\x00\x08nistp256\x00|-> X25519 |age1[0-9a-z]{58}\\b|AGE-SECRET-KEY-1|\x06\x03\x2b\x65\x70\x04")
)

// find256BitKey looks for such a key in data, including its base64 and gzip parts.
func find256BitKey(data []byte) []byte {
	if found := keyOf256Bits.Find(data); found != nil || len(data) == 0 {
		return found
	}
	for _, text := range base64Text.FindAll(data, -1) {
		decoded, _ := base64.RawStdEncoding.DecodeString(string(text)) // it returns what comes before an error
		if found := find256BitKey(decoded); found != nil {
			return found
		}
	}
	return find256BitKey(inflateMembers(data))
}

// wantNo256BitKey searches the policy, the audit log, /etc, the programs' state and the backups.
func (s team) wantNo256BitKey(t *testing.T) {
	if lab := s.Get(t, "desk", "/root/custodians/c1"); find256BitKey(lab) == nil {
		t.Fatal("the search misses an Ed25519 key")
	}
	s.As(t, "dave", "sh", "-ec", "pim-ssh policy show >.config/policy; pim-ssh audit export >.config/audit || test $? = 8").Want(t, 0)
	for machine, folders := range map[string]string{
		"db1":  "/etc /var/lib/pim-ssh /var/backups/pim-ssh /run/pim-ssh",
		"web1": "/etc /var/lib/pim-ssh /run/pim-ssh",
		"desk": "/home /media/usb /run/user",
	} {
		s.sh(t, machine, "tar -cf /root/search.tar --exclude /etc/ssl "+folders+" || test $? = 1") // 1: a file changed meanwhile
		files := tar.NewReader(bytes.NewReader(s.Get(t, machine, "/root/search.tar")))
		for header, err := files.Next(); err == nil; header, err = files.Next() {
			data, _ := io.ReadAll(files)
			if found := find256BitKey(data); found != nil {
				t.Errorf("%s:%s has %q", machine, header.Name, found)
			}
		}
	}
}
