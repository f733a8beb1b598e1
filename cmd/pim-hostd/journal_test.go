package main

import (
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
)

// The first enforcement lists what sudo and sshd logged while the host observed. For service accounts it prints valid
// lines for host.yaml.
func TestFirstEnforcementListsPastLoginsAndSudoRunsThatItWouldRefuse(t *testing.T) {
	sudo := `   alice : TTY=pts/0 ; PWD=/home/alice ; USER=root ; COMMAND=/usr/bin/systemctl restart nginx
  backup : PWD=/ ; USER=root ; COMMAND=/usr/bin/rsync --server
  backup : PWD=/ ; USER=root ; COMMAND=/usr/bin/rsync --server
  backup : PWD=/ ; USER=root ; COMMAND=/usr/bin/tar
  backup : PWD=/ ; USER=root ; ENV=A=1 ; COMMAND=/usr/bin/tar
  ubuntu : PWD=/ ; USER=root ; COMMAND=/bin/bash
  backup : a password is required ; PWD=/ ; USER=root ; COMMAND=/usr/bin/id
 mallory : user NOT in sudoers ; TTY=pts/1 ; PWD=/ ; USER=root ; COMMAND=/usr/bin/id
breakglass : PWD=/ ; USER=root ; COMMAND=/bin/bash
    root : PWD=/ ; USER=alice ; COMMAND=/usr/bin/id
     bob : PWD=/ ; USER=root ; COMMAND=list
pam_unix(sudo:session): session opened for user root(uid=0) by alice(uid=1001)
`
	job := newKeyText(t)
	alices := newKeyText(t)
	sshd := "Accepted password for root from 192.0.2.7 port 7 ssh2\nAccepted password for alice from 192.0.2.7 port 7 ssh2\n" +
		"Failed publickey for root from 192.0.2.7 port 7 ssh2\n"
	for _, key := range []statement.Key{job, alices} {
		sshd += "Accepted publickey for root from 192.0.2.7 port 7 ssh2: ED25519 " + key.Fingerprint() + "\n"
	}
	keys := []hostprivileges.Key{{Key: string(alices)}, {Key: string(job), Comment: "node2\x1b", Options: []string{`from="10.*"`, "no-pty"}}}
	use := hostUse{countSudoCommands(sudo), countLogins(sshd), hostprivileges.Host{
		Accounts: []hostprivileges.Account{{Name: "root", Keys: keys}, {Name: "ubuntu", UID: 1000, Keys: keys}},
		Sudo:     []hostprivileges.SudoRule{{Who: "backup", Commands: []string{"ALL"}}, {Who: "ubuntu", Commands: []string{"ALL"}}},
	}}
	f := hostPlan{plan: configfiles.Plan{GrantOnly: []statement.Account{"root", "ubuntu"}, People: []statement.Account{"alice"},
		PeoplesKeys: []statement.Key{alices},
		Exempt:      []configfiles.Exempt{{Account: "backup", As: "root", Commands: []policy.Command{"/usr/bin/tar"}}}}}
	var output strings.Builder
	f.printRefused(&output, "from now on", use)
	want := `
recent activity on this host that requires a grant from now on (some of it may have had one):
  alice as root, once: /usr/bin/systemctl restart nginx
  ubuntu as root, once: /bin/bash
  ssh as root by password, once: this is not a key in its authorized_keys
  ssh as root by publickey ` + alices.Fingerprint() + `, once: the key belongs to a user

these look like jobs, and are refused from now on; leave out any account or key that people use,
and merge the rest into /etc/pim-ssh/host.yaml (after mkdir -p /etc/pim-ssh):
exempt:
  - {account: "backup", keep_sudoers: true}  # 3 times; allows ALL COMMANDS
exempt_keys:
  - {account: "root", any_command: true, from: "10.*", key: "` + string(job) + `"}  # once; node2\x1b; UNLIKE TODAY, this allows both a terminal and port forwarding
accept:
  - "exemption_reachable root"  # a user with a grant for root could use its exemption through the account's services or keys

`
	if diff := cmp.Diff(want, output.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	_, written, _ := strings.Cut(output.String(), "/etc/pim-ssh):\n")
	c, err := parseConfig("host.yaml", []byte(written))
	f.plan.Exempt = c.Exempt
	f.plan.ExemptKeys = c.ExemptKeys
	f.plan.Accept = c.Accept
	output.Reset()
	f.printRefused(&output, "from now on", use)
	if err != nil || strings.Contains(output.String(), "jobs") {
		t.Errorf("after pasting: %v\n%s", err, &output)
	}
}

func newKeyText(t *testing.T) statement.Key {
	key, err := statement.KeyOf(brokertest.Key(t).PublicKey())
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// If the policy has no custodians and the console refuses root, nobody has a way in.
func TestFirstEnforcementRequiresCustodiansOrConsoleAccess(t *testing.T) {
	f := hostPlan{host: "db1", plan: configfiles.Plan{Console: policy.ConsoleRefuses}, doc: &policy.Document{}}
	var output strings.Builder
	f.printFirstEnforce(t.Context(), &output, io.Discard, hostUse{})
	if err := f.checkWayBack(t.Context()); err == nil || strings.Contains(output.String(), "root's password") {
		t.Errorf("%v\n%s", err, &output)
	}
	f.plan.Breakglass = &policy.Breakglass{}
	if err := f.checkWayBack(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestCommandsThatSudoRSLoggedInTheJournalAreCounted(t *testing.T) {
	got := countSudoCommands("zabbix :  PWD=/root ; USER=root ; COMMAND=/usr/bin/ls /root\n" +
		"zabbix : TTY=/dev/pts/0 ; PWD=/root ; USER=root ; COMMAND=/usr/bin/ls /root\n" +
		"zabbix :  PWD=/ ; USER=postgres ; COMMAND=/usr/bin/id \n" +
		"root :  PWD=/ ; USER=alice ; COMMAND=/usr/bin/id \n")
	want := map[sudoCommand]int{{"zabbix", "root", "/usr/bin/ls /root", false}: 2, {"zabbix", "postgres", "/usr/bin/id", false}: 1}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
