//go:build root

package draft

import (
	"encoding/pem"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
)

// The draft gives alice the account root exactly where the real sshd gives her key all of it.
func TestDraftedPolicyAllowsALoginExactlyWhereSSHDAcceptsTheKey(t *testing.T) {
	const keys = "/run/home/root/.ssh/authorized_keys"
	for sentence, c := range map[string]struct {
		config, lines, prepare string // KEY is alice's; lines is KEY unless it says otherwise
		note                   string // "": she gets root
	}{
		"a plain key":                 {},
		"options that roles have":     {lines: "no-port-forwarding,no-X11-forwarding KEY"},
		"a list that revokes another": {config: "RevokedKeys /etc/krl", prepare: "ssh-keygen -qk -f /etc/krl /etc/ssh/key.pub"},
		"PermitRootLogin no":          {config: "PermitRootLogin no", note: "PermitRootLogin is no"},
		"forced commands only":        {config: "PermitRootLogin forced-commands-only", note: "forced-commands-only"},
		"AllowUsers":                  {config: "AllowUsers alice bob", note: "AllowUsers does not name it"},
		"DenyGroups":                  {config: "DenyGroups ro*", note: "DenyGroups ro*"},
		"no keys for one user":        {config: "Match User root\nPubkeyAuthentication no", note: "PubkeyAuthentication is no"},
		"root from one network":       {config: "PermitRootLogin no\nMatch Address 10.0.0.0/8\nPermitRootLogin yes", note: "for some connections"},
		"a file for one network":      {config: "AuthorizedKeysFile none\nMatch Address 10.0.0.0/8\nAuthorizedKeysFile .ssh/authorized_keys", note: "for some connections"},
		"a second factor":             {config: "AuthenticationMethods publickey,password", note: "AuthenticationMethods"},
		"ForceCommand":                {config: "Match User root\nForceCommand true", note: "ForceCommand true"},
		"ChrootDirectory":             {config: "ChrootDirectory /run/bin", note: "ChrootDirectory"},
		"another algorithm":           {config: "PubkeyAcceptedAlgorithms rsa-sha2-512", note: "algorithm"},
		"a revoked key":               {config: "RevokedKeys /etc/revoked", prepare: "echo KEY >/etc/revoked", note: "RevokedKeys"},
		"a KRL":                       {config: "RevokedKeys /etc/krl", prepare: "ssh-keygen -qk -f /etc/krl " + keys, note: "RevokedKeys"},
		"a writable file":             {prepare: "chmod 666 " + keys, note: "StrictModes"},
		"an earlier line":             {lines: "command=\"true\" KEY\nKEY", note: "an earlier line"},
		"an expired key":              {lines: `expiry-time="20200101" KEY`, note: "expiry-time"},
		"a key that only signs":       {lines: "cert-authority KEY", note: "cert-authority"},
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			expand := strings.NewReplacer("KEY", keyOf("alice")).Replace
			private, err := ssh.MarshalPrivateKey(privateKeyOf("alice"), "")
			host, errHost := ssh.MarshalPrivateKey(privateKeyOf("host"), "")
			if err != nil || errHost != nil {
				t.Fatal(err, errHost)
			}
			if c.lines == "" {
				c.lines = "KEY"
			}
			m.write("/etc/ssh/alice", string(pem.EncodeToMemory(private)), 0o600)
			m.write("/etc/ssh/key", string(pem.EncodeToMemory(host)), 0o600)
			m.write("/etc/ssh/key.pub", keyOf("host")+"\n", 0o644)
			m.write("/etc/ssh/sshd_config", "HostKey "+m.dir+"/etc/ssh/key\n"+c.config+"\n", 0o644)
			m.write("/etc/passwd", "root:x:0:0::/run/home/root:/bin/sh\nsshd:x:113:100::/:/bin/false\n", 0o644)
			m.write(keys, expand(c.lines)+"\n", 0o600)
			out := m.run(expand(c.prepare) + `
				ssh -F none -i /etc/ssh/alice -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
					-o KexAlgorithms=curve25519-sha256 -o 'ProxyCommand /usr/sbin/sshd -i' root@db1 id`)
			found := m.inventory()
			found.Accounts = append(found.Accounts, humanAccount("alice", 1001), humanAccount("bob", 1002))
			d := draftOf(t, found)
			_, gives := d.doc.Roles["login-root"]
			if opens := strings.Contains(out, "uid=0"); opens != gives || gives != (c.note == "") || !strings.Contains(d.text, c.note) {
				t.Errorf("want the note %q; ssh printed:\n%s\n%s", c.note, out, d.text)
			}
		})
	}
}
