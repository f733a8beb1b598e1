package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
)

// The first enforcement lists what sudo and sshd logged while the host observed. For service accounts it prints valid
// lines for host.yaml.
func TestFirstEnforceListsWhatItRefuses(t *testing.T) {
	sudo := `   alice : TTY=pts/0 ; PWD=/home/alice ; USER=root ; COMMAND=/usr/bin/systemctl restart nginx
  backup : PWD=/ ; USER=root ; COMMAND=/usr/bin/rsync --server
  backup : PWD=/ ; USER=root ; COMMAND=/usr/bin/rsync --server
  backup : PWD=/ ; USER=root ; COMMAND=/usr/bin/tar
  backup : a password is required ; PWD=/ ; USER=root ; COMMAND=/usr/bin/id
 mallory : user NOT in sudoers ; TTY=pts/1 ; PWD=/ ; USER=root ; COMMAND=/usr/bin/id
breakglass : PWD=/ ; USER=root ; COMMAND=/bin/bash
    root : PWD=/ ; USER=alice ; COMMAND=/usr/bin/id
     bob : PWD=/ ; USER=root ; COMMAND=list
pam_unix(sudo:session): session opened for user root(uid=0) by alice(uid=1001)
`
	sshd := "Accepted publickey for root from 192.0.2.7 port 7 ssh2: ED25519 SHA256:x\nAccepted publickey for alice " +
		"from 192.0.2.7 port 7 ssh2\nFailed publickey for root from 192.0.2.7 port 7 ssh2\n"
	f := hostPlan{
		plan: configfiles.Plan{GrantOnly: []statement.Account{"root"},
			Exempt: []configfiles.Exempt{{Account: "backup", As: "root", Commands: []policy.Command{"/usr/bin/tar"}}}},
		doc: &policy.Document{People: map[statement.Person]policy.PersonEntry{"alice": {Account: "alice"}}},
	}
	var output strings.Builder
	f.printRefused(&output, "from now on", countSudoCommands(sudo), countLogins(sshd))
	want := `
recent activity on this host that requires a grant from now on (some of it may have had one):
  alice as root, once: /usr/bin/systemctl restart nginx
  ssh as root, once

service accounts ran commands that are refused from now on; to allow them, add this to /etc/pim-ssh/host.yaml (after mkdir -p /etc/pim-ssh):
exempt:
  - {account: backup, as: root, commands: ["/usr/bin/rsync --server"]}  # 2 times
`
	if diff := cmp.Diff(want, output.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	_, written, _ := strings.Cut(output.String(), "/etc/pim-ssh):\n")
	if c, err := parseConfig("host.yaml", []byte(written)); err != nil || len(c.Exempt) != 1 {
		t.Errorf("host.yaml does not take it: %+v, %v", c, err)
	}
}

// If the policy has no custodians and the console refuses root, nobody has a way in.
func TestFirstEnforceWarnsIfNobodyCanBecomeRoot(t *testing.T) {
	f := hostPlan{host: "db1", plan: configfiles.Plan{Console: policy.ConsoleRefuses}, doc: &policy.Document{}}
	var output, warnings strings.Builder
	f.printFirstEnforce(t.Context(), &output, &warnings)
	if !strings.Contains(warnings.String(), "nobody can become root on db1, not even at its console") ||
		strings.Contains(output.String(), "root's password") {
		t.Errorf("%s\n%s", &output, &warnings)
	}
}

func TestRunsOfSudoRsAreCounted(t *testing.T) {
	got := countSudoCommands("zabbix :  PWD=/root ; USER=root ; COMMAND=/usr/bin/ls /root\n" +
		"zabbix : TTY=/dev/pts/0 ; PWD=/root ; USER=root ; COMMAND=/usr/bin/ls /root\n" +
		"zabbix :  PWD=/ ; USER=postgres ; COMMAND=/usr/bin/id \n" +
		"root :  PWD=/ ; USER=alice ; COMMAND=/usr/bin/id \n")
	want := map[sudoCommand]int{{"zabbix", "root", "/usr/bin/ls /root"}: 2, {"zabbix", "postgres", "/usr/bin/id"}: 1}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
