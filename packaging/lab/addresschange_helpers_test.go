//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// renumber changes db1's IP address, and checks that the command in the resulting finding restores ssh. alice must have
// a grant of root on db1.
func (s fullLab) renumber(t *testing.T) {
	const command = "pim-ssh host address db1 10.77.0.121"
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0) // otherwise her ssh finds db1 through /etc/hosts
	db1 := probedHost{fullLab: s, host: "db1"}
	db1.awaitReady(t)
	// Creating a file in /etc makes the agent run its check now, instead of within five minutes.
	s.Exec(t, "db1", "sh", "-ec", "ip -4 address flush dev host0; ip address add 10.77.0.121/24 dev host0; touch /etc/moved").Want(t, 0)
	wait.Within(t, "the finding", 3*time.Minute, func() bool {
		return strings.Contains(s.pim(t, "dave", "host", "list", "-o", "json").Out, command)
	})
	db1.awaitLine(t, "not ready", func(line readyLine) bool { return line.shows(breakage{cause: "address_stale"}) })

	s.pim(t, "dave", append(strings.Fields(command)[1:], "--yes")...).Want(t, 0)
	wait.Within(t, "a login under the same grant", 2*time.Minute, func() bool { return s.ssh(t, "alice", "root@db1", "true").Code == 0 })
	db1.awaitReady(t)
}
