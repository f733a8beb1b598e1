//go:build lab && slow

package lab

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	brokerevent "pim-ssh/broker/rules/event"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// release is a released version of pim-ssh, with its commit and the newest rules version that it supports.
type release struct {
	version, commit string
	rules           int
}

// Each release takes minutes to build, so a test that needs one between these two has the build tag platforms.
var (
	// The oldest that these tests can set up.
	oldestRelease = release{"0.3.0", "fee0336c89ff20b5e4cf5bb7bdbaca2e5b8acc5b", 6}
	newestRelease = release{"0.7.0", "3e445c5761aff20d1ae95ddb930a844ec4200d6a", 10}
)

// packageRelease extracts the source tree of a commit, builds its packages into build/, and returns the tree's path.
func packageRelease(t *testing.T, commit string) string {
	t.Helper()
	source, err := os.MkdirTemp("/var/tmp", "pim-release") // TMPDIR may be in memory, and a lab's cache is large
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(source) })
	// Pass on our GOFLAGS, so that this build shares the Go build cache with other tests that build this release.
	tool(t, "bash", "-ec", `git -c safe.directory='*' -C "$0" archive "$1" | tar -xC "$2"
		SOURCE_DATE_EPOCH=1 COMMIT=$1 make -s -C "$2" package ${GOFLAGS:+"GOFLAGS=$GOFLAGS"}`, top, commit, source)
	return source
}

// copySystems copies our cached operating systems to the lab of an older source tree. Otherwise that lab would download
// its own, and rebuild the packages, which needs git.
func copySystems(t *testing.T, source string, systems ...string) {
	t.Helper()
	labtest.InstallTrees(t, systems...)
	for _, system := range systems {
		tool(t, "bash", "-ec", `mkdir -p "$2"; cp -a "${LAB_CACHE:-$0/.cache/lab}/$1"/base-* "$2"`,
			top, system, filepath.Join(source, ".cache/lab", system))
	}
}

// upRelease starts a lab with the packages and lab scripts of a released commit. The flags are those of `lab up`.
func upRelease(t *testing.T, commit string, flags ...string) fullLab {
	t.Helper()
	source := packageRelease(t, commit)
	copySystems(t, source, "bookworm")
	return fullLab{labtest.UpFrom(t, source, flags...)}
}

// upgradePackages replaces a machine's packages, which must have the given version, with those of this checkout.
func (s fullLab) upgradePackages(t *testing.T, machine, from string, names ...string) {
	t.Helper()
	for _, name := range names {
		wantSaid(t, s.Exec(t, machine, "dpkg-query", "--show", name).Want(t, 0), from)
		s.Put(t, machine, filepath.Join("/root", name+".deb"), 0o644, read(t, packages(t)[name]))
	}
	s.Exec(t, machine, "sh", "-c", "DEBIAN_FRONTEND=noninteractive dpkg --force-confold -i /root/*.deb").Want(t, 0)
}

// A deployment that a release set up is upgraded in the documented order, with an open ssh session and a pending request.
func TestADeploymentUpgradesInPlace(t *testing.T) {
	parallel(t)
	for _, from := range []release{oldestRelease, newestRelease} {
		t.Run(from.version, func(t *testing.T) { upgradeInPlace(t, from) })
	}
}

func upgradeInPlace(t *testing.T, from release) {
	s := upRelease(t, from.commit, "--brokers", "3")
	awaitLogin := func(user string) {
		wait.Within(t, user+"'s login", timeout, func() bool { return s.ssh(t, user, "postgres@db1", "true").Code == 0 })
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
		s.upgradePackages(t, machine, from.version, "pim-ssh-broker")
		wait.Within(t, machine, timeout, func() bool {
			return s.As(t, "dave", "env", "PIM_SSH_BROKER="+machine+":7443", "pim-ssh", "whoami").Code == 0
		})
	}
	isAlive("brokers")
	byOldClient := s.grant(t, "erin", "db-admin@db1", "10m", "bob") // db1 still runs the old release too
	awaitLogin("erin")
	s.pim(t, "erin", "return", byOldClient).Ended(t)

	for _, host := range []string{"db1", "web1"} {
		s.upgradePackages(t, host, from.version, "pim-ssh-host", "pim-ssh")
	}
	s.upgradePackages(t, "desk", from.version, "pim-ssh")
	awaitLogin("alice") // with the host list, certificate and ssh_config that the old release saved
	for next := from.rules + 1; next <= brokerevent.Rules; next++ {
		s.pim(t, "dave", "cluster", "rules", strconv.Itoa(next), "--yes").Want(t, 0)
	}
	s.approve(t, pending, "bob")
	s.pim(t, "erin", "cert", grantOf(pending)).Want(t, 0)
	awaitLogin("erin")
	isAlive("after")
	s.pim(t, "dave", "revoke", open, "--why", "enough").Ended(t)
	session.Wait(t, timeout)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}
