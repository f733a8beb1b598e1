//go:build lab && slow

package lab

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

const release030 = "fee0336c89ff20b5e4cf5bb7bdbaca2e5b8acc5b"

// packageRelease returns the source tree of a commit, with its packages in build/.
func packageRelease(t *testing.T, commit string) string {
	t.Helper()
	source, err := os.MkdirTemp("/var/tmp", "pim-release") // TMPDIR may be in memory, and a lab's cache is large
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(source) })
	tool(t, "bash", "-ec", `git -c safe.directory='*' -C "$0" archive "$1" | tar -xC "$2"; SOURCE_DATE_EPOCH=1 COMMIT=$1 make -s -C "$2" package`,
		top, commit, source)
	return source
}

// copySystems gives the lab of an older source tree our installed systems. Without them, it would download its own and
// meanwhile rebuild the packages, which needs git.
func copySystems(t *testing.T, source string, systems ...string) {
	t.Helper()
	labtest.InstallTrees(t, systems...)
	for _, system := range systems {
		tool(t, "bash", "-ec", `mkdir -p "$2"; cp -a "${LAB_CACHE:-$0/.cache/lab}/$1"/base-* "$2"`,
			top, system, filepath.Join(source, ".cache/lab", system))
	}
}

// A deployment that 0.3.0 set up is upgraded in the documented order, with an open ssh session and a pending request.
func TestADeploymentUpgradesInPlace(t *testing.T) {
	parallel(t)
	source := packageRelease(t, release030)
	copySystems(t, source, "bookworm")
	s := fullLab{labtest.UpFrom(t, source, "--brokers", "3")}
	upgrade := func(machine, program string, names ...string) {
		s.Exec(t, machine, "sh", "-c", program+" version | grep -F 0.3.0").Want(t, 0)
		for _, name := range names {
			s.Put(t, machine, filepath.Join("/root", name+".deb"), 0o644, read(t, packages(t)[name]))
		}
		s.Exec(t, machine, "sh", "-c", "DEBIAN_FRONTEND=noninteractive dpkg --force-confold -i /root/*.deb").Want(t, 0)
	}
	awaitLogin := func(person string) {
		labtest.WaitFor(t, person+"'s login", timeout, func() bool { return s.ssh(t, person, "postgres@db1", "true").Code == 0 })
	}
	open := s.grant(t, "alice", "db-admin@db1", "30m", "bob")
	awaitLogin("alice")
	session := s.Begin(t, "alice", sshLine("postgres@db1", "while read word; do echo alive $word; done")...)
	isAlive := func(word string) {
		session.Type(t, word)
		session.Expect(t, "alive "+word, timeout)
	}
	isAlive("before")
	pending := s.ask(t, "erin", "db-admin@db1", "20m")

	for _, machine := range []string{"b1", "b2", "b3"} {
		upgrade(machine, "pim-brokerd", "pim-ssh-broker")
		labtest.WaitFor(t, machine, timeout, func() bool {
			return s.As(t, "dave", "env", "PIM_SSH_BROKER="+machine+":7443", "pim-ssh", "whoami").Code == 0
		})
	}
	isAlive("brokers")
	byOldClient := s.grant(t, "erin", "db-admin@db1", "10m", "bob") // on a host of 0.3.0
	awaitLogin("erin")
	s.pim(t, "erin", "return", byOldClient).Want(t, 0)

	for _, host := range []string{"db1", "web1"} {
		upgrade(host, "pim-hostd", "pim-ssh-host", "pim-ssh")
	}
	upgrade("desk", "pim-ssh", "pim-ssh")
	awaitLogin("alice") // with the hosts, the certificate and the ssh_config that 0.3.0 saved
	s.pim(t, "dave", "cluster", "rules", "7", "--yes").Want(t, 0)
	s.pim(t, "dave", "cluster", "rules", "8", "--yes").Want(t, 0)
	s.approve(t, pending, "bob")
	s.pim(t, "erin", "cert", grantOf(pending)).Want(t, 0)
	awaitLogin("erin")
	isAlive("after")
	s.pim(t, "dave", "revoke", open, "--why", "enough").Want(t, 0)
	session.Wait(t, timeout)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}
