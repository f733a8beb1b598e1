package breakglasskit

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestKnownHostsFileListsAPoolHostByNameButNotByAddress(t *testing.T) {
	db1 := newKey(t)
	web := newKey(t)
	k := Kit{Hosts: []Host{{Name: "db1", Addresses: []string{"10.0.0.1"}, keys: []statement.Key{db1}},
		{Name: "web-1", Addresses: []string{"10.0.0.1"}, keys: []statement.Key{web}, inPool: true}}}
	if got, want := k.knownHosts(), "db1,10.0.0.1 "+string(db1)+"\nweb-1 "+string(web)+"\n"; got != want {
		t.Errorf("known_hosts:\n%s\nwant:\n%s", got, want)
	}
	if want := "Host web-1\n    HostName 10.0.0.1\n    HostKeyAlias web-1\n"; !strings.Contains(k.sshConfig(), want) {
		t.Errorf("ssh_config:\n%s", k.sshConfig())
	}
}
