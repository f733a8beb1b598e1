package sshd

import (
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

func TestConnectionsToCheckAreDerivedFromSSHDsMatchBlocks(t *testing.T) {
	for match, want := range map[string]string{
		"":                                 "",
		"all":                              "",
		"User":                             "",
		"all LocalPort 2222":               "user=a,host=localhost,addr=127.0.0.1,laddr=127.0.0.1,lport=2222",
		"Address 10.*":                     "user=a,host=localhost,addr=10.1.1.1,laddr=127.0.0.1,lport=22",
		"Address 2001:db8::*":              "user=a,host=localhost,addr=2001:db8::1,laddr=127.0.0.1,lport=22",
		"Address 10.1.2.3.4":               "user=a,host=localhost,addr=10.1.2.3.4,laddr=127.0.0.1,lport=22",
		"User postgres":                    "",
		"Address 10.0.0.0/8":               "user=a,host=localhost,addr=10.0.0.1,laddr=127.0.0.1,lport=22",
		"Address 2001:db8::/32 User b":     "user=a,host=localhost,addr=2001:db8::1,laddr=127.0.0.1,lport=22",
		"user b address 192.168.?.*,!10.*": "user=a,host=localhost,addr=192.168.1.1,laddr=127.0.0.1,lport=22",
		"Host *.corp LocalPort 2222":       "user=a,host=1.corp,addr=127.0.0.1,laddr=127.0.0.1,lport=2222",
		"LocalAddress 192.0.2.9":           "user=a,host=localhost,addr=127.0.0.1,laddr=192.0.2.9,lport=22",
		"User=b Address=10.0.0.0/8":        "user=a,host=localhost,addr=10.0.0.1,laddr=127.0.0.1,lport=22",
		"invalid-user LocalPort 2222":      "user=a,host=localhost,addr=127.0.0.1,laddr=127.0.0.1,lport=2222",
	} {
		c, differs := Local().matching(match)
		got := ""
		if differs {
			got = c.criteria("a")
		}
		if got != want {
			t.Errorf("%q: %q, want %q", match, got, want)
		}
	}
	if got := (Config{{Match: "User b"}}).Connections(); len(got) != 1 {
		t.Errorf("%v where no Match depends on the connection", got)
	}
	if got := (Config{{Match: "Address 10.0.0.0/8"}, {Match: "Address 10.0.0.0/8"}}).Connections(); len(got) != 5 {
		t.Errorf("%d connections, want the local one, three remote ones and the Match's", len(got))
	}
}

// One account is enough to check all others only if no Match but ours depends on the user.
func TestMatchBlocksThatDependOnUserAreDetected(t *testing.T) {
	for match, want := range map[string]bool{
		"": false, "all": false, "Address 10.0.0.0/8 LocalPort 22": false, "Host user": false,
		"User alice": true, "user=alice": true, "Address 10.0.0.0/8 Group staff": true, "Group sftp": true,
		"invalid-user": true, "Version x": true, "User alice Host db1": true,
	} {
		if got := (Config{{File: configfiles.SSHDConfig, Match: match}}).MatchesByUser(); got != want {
			t.Errorf("%q: %v", match, got)
		}
	}
	if (Config{{File: configfiles.SSHDDropIn, Match: "User postgres"}}).MatchesByUser() {
		t.Error("our own Match counts as one that depends on the user")
	}
}
