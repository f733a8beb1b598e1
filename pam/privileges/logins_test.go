//go:build root

package privileges

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/pam/enforce/configfiles"
)

// TestStandingPrivilegesListEachSSHLoginPathToRoot to root. KEY is a key in each file.
func TestStandingPrivilegesListEachSSHLoginPathToRoot(t *testing.T) {
	key := newKey(t)
	const ca, command = "TrustedUserCAKeys /etc/ca\n", "AuthorizedKeysCommand /bin/keys %u\nAuthorizedKeysCommandUser nobody\n"
	const byCommand = "ssh login: root: AuthorizedKeysCommand: the keys that /bin/keys %u prints; uid 0"
	principalsBy := func(program string) string {
		return ca + "AuthorizedPrincipalsCommand " + program + " %u\nAuthorizedPrincipalsCommandUser nobody\n"
	}
	for sentence, c := range map[string]struct {
		config string
		files  map[string]string
		want   string
	}{
		"a CA": {ca, nil, "ssh ca: root: ssh-ed25519 signs for the principal root, in /etc/ca; uid 0"},
		"with a file of principals": {ca + "AuthorizedPrincipalsFile /etc/p/%u", map[string]string{"/etc/p/root": "# x\nops\nno-pty dba\n"},
			"ssh ca: root: ssh-ed25519 signs for the principals ops, dba, in /etc/ca; uid 0"},
		"without that file": {ca + "AuthorizedPrincipalsFile /etc/p/%u", nil, ""},
		"with a command for them": {principalsBy("/bin/p"), nil,
			"ssh ca: root: ssh-ed25519 signs for the principals those that /bin/p %u prints, in /etc/ca; uid 0"},
		"where the agent decides":  {principalsBy(configfiles.Debian().PrincipalsProgram()), nil, ""},
		"where root cannot log in": {ca + command + "PermitRootLogin no", nil, ""},
		"a command for keys":       {command, nil, byCommand},
		"for one network":          {"Match Address 10.9.0.0/16\n" + command, nil, byCommand},
		"for another account":      {"Match User alice\n" + command, nil, ""},
		"keys for one port": {"Match LocalPort 2222\nAuthorizedKeysFile /etc/ca", nil,
			"key: root: ssh-ed25519 corp, in /etc/ca; uid 0"},
		"other hosts": {"HostbasedAuthentication yes", nil,
			"ssh login: root: HostbasedAuthentication: the users of hosts in shosts.equiv or .shosts; uid 0"},
		"Kerberos": {"GSSAPIAuthentication yes", map[string]string{"/etc/krb5.keytab": ""},
			"ssh login: root: GSSAPIAuthentication: its Kerberos principal, or those in .k5login; uid 0"},
		"Kerberos without a keytab": {"GSSAPIAuthentication yes", nil, ""},
		"a key of a newer type": {"AuthorizedKeysFile /etc/keys", map[string]string{"/etc/keys": `from="a b" ` + newerKey + " pq"},
			"key: root: ssh-mldsa44-ed25519 pq, in /etc/keys; uid 0"},
		"a CA of a newer type": {ca, map[string]string{"/etc/ca": newerKey},
			"ssh ca: root: ssh-mldsa44-ed25519 signs for the principal root, in /etc/ca; uid 0"},
		"an exempt key": {"AuthorizedKeysFile " + configfiles.ExemptKeysDir + "/%u",
			map[string]string{configfiles.ExemptKeysDir + "/root": `restrict,command="dump" KEY`},
			`exempt: root: ssh-ed25519 restrict,command="dump", in /etc/ssh/pim-ssh-exempt/root; uid 0`},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := testMachine(t)
			writeFile(t, m, "/etc/ssh/sshd_config", c.config+"\n", 0o644)
			writeFile(t, m, "/etc/ca", key+" corp\n", 0o644)
			for path, text := range c.files {
				writeFile(t, m, path, strings.ReplaceAll(text, "KEY", key), 0o644)
			}
			ofRoot := slices.DeleteFunc(standingPrivileges(t, m, Configuration{}), func(item string) bool {
				return !strings.Contains(item, ": root: ")
			})
			if got := strings.Join(ofRoot, "\n"); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// alice's password is listed if a rule makes her privileged.
func TestStandingPrivilegesListPasswordsOfUsersMatchedBySudoRules(t *testing.T) {
	for rules, want := range map[string][]string{
		"ALL ALL=(ALL) ALL":                    {"password: alice: set; sudo, as ALL", "sudo rule: ALL: (ALL) ALL, in /etc/sudoers"},
		"%#1000 ALL=(ALL) ALL":                 {"password: alice: set; sudo, as %#1000", "sudo rule: %#1000: (ALL) ALL, in /etc/sudoers"},
		"Defaults targetpw\nALL ALL=(ALL) ALL": {"sudo rule: ALL: (ALL) with targetpw: ALL, in /etc/sudoers"},
		"Defaults targetpw\nDefaults:alice !targetpw\n#1000 ALL=(ALL) ALL": {"password: alice: set; sudo, as #1000",
			"sudo rule: #1000: (ALL) ALL, in /etc/sudoers"},
	} {
		m := testMachine(t)
		writeFile(t, m, "/etc/sudoers", rules+"\n", 0o440)
		if diff := cmp.Diff(want, standingPrivileges(t, m, Configuration{})); diff != "" {
			t.Errorf("%s: %s", rules, diff)
		}
	}
}

func TestStandingPrivilegesListOtherRulesDespiteInvalidSudoersLine(t *testing.T) {
	m := testMachine(t)
	writeFile(t, m, "/etc/sudoers", "Cmnd_Alias A = /bin/a\nCmnd_Alias A = ALL\nbob ALL=A\n", 0o440)
	items, err := m.StandingPrivileges(t.Context(), Configuration{EqualsRoot: func(string) bool { return false }}, Snapshot{})
	if len(items) != 1 || items[0].String() != "sudo rule: bob: (root) /bin/a, in /etc/sudoers" ||
		err == nil || !strings.Contains(err.Error(), "/etc/sudoers line 2: the alias A is already defined") {
		t.Errorf("%v, %v", items, err)
	}
}

func TestInventoryDoesNotReadFIFONamedInSSHDConfig(t *testing.T) {
	m := testMachine(t)
	writeFile(t, m, "/etc/ssh/sshd_config", "AuthorizedKeysFile /etc/keys /etc/pipe\nRevokedKeys /etc/pipe\nStrictModes no\n", 0o644)
	writeFile(t, m, "/etc/keys", newKey(t)+"\n", 0o644)
	if err := syscall.Mkfifo(m.path("/etc/pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Inventory(t.Context()); err == nil || !strings.Contains(err.Error(), "/etc/pipe: not a regular file") {
		t.Error(err)
	}
}
