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
func packageRelease(t testing.TB, commit string) string {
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
func copySystems(t testing.TB, source string, systems ...string) {
	t.Helper()
	labtest.InstallTrees(t, systems...)
	for _, system := range systems {
		tool(t, "bash", "-ec", `mkdir -p "$2"; cp -a "${LAB_CACHE:-$0/.cache/lab}/$1"/base-* "$2"`,
			top, system, filepath.Join(source, ".cache/lab", system))
	}
}

// upRelease starts a lab with the packages and lab scripts of a released commit. The flags are those of `lab up`.
func upRelease(t testing.TB, commit string, flags ...string) fullLab {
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
	}
	s.replacePackages(t, machine, packages(t), names...)
}

// replacePackages installs the named packages from files, which maps each name to a path.
func (s fullLab) replacePackages(t *testing.T, machine string, files map[string]string, names ...string) {
	t.Helper()
	for _, name := range names {
		s.Put(t, machine, filepath.Join("/root", name+".deb"), 0o644, read(t, files[name]))
	}
	s.Exec(t, machine, "sh", "-c", "DEBIAN_FRONTEND=noninteractive dpkg --force-confold -i /root/*.deb").Want(t, 0)
}

// A deployment that a release set up is upgraded with an open ssh session and a pending request. The newest release is
// upgraded one broker at a time, rolled back, and upgraded again. An older one has all its brokers upgraded at once.
func TestADeploymentUpgradesInPlace(t *testing.T) {
	parallel(t)
	for _, from := range []release{oldestRelease, newestRelease} {
		t.Run(from.version, func(t *testing.T) { upgradeInPlace(t, from) })
	}
}

// inPlaceUpgrade is a lab with three brokers that a release set up. alice has a session on db1.
type inPlaceUpgrade struct {
	fullLab
	session *labtest.Session
}

var upgradedBrokers = []string{"b1", "b2", "b3"}

func upgradeInPlace(t *testing.T, from release) {
	source := packageRelease(t, from.commit)
	copySystems(t, source, "bookworm")
	u := inPlaceUpgrade{fullLab: fullLab{labtest.UpFrom(t, source, "--brokers", "3")}}
	open := u.ask(t, "alice", "db-admin@db1", "30m")
	u.approve(t, open, "bob")
	cert := []string{"access", "cert", grantOf(open)}
	if from == oldestRelease {
		cert = cert[1:] // its spelling
	}
	u.pim(t, "alice", cert...).Want(t, 0)
	u.awaitLogin(t, "alice")
	u.session = u.Begin(t, "alice", sshLine("postgres@db1", "while read word; do echo alive $word; done")...)
	u.wantSessionAlive(t, "before")
	pending := u.ask(t, "erin", "db-admin@db1", "20m")

	if from == newestRelease {
		released := debs(t, filepath.Join(source, "build"))
		u.replaceEachBroker(t, packages(t))
		u.useGrant(t) // with the released client and host
		u.replacePackages(t, "db1", packages(t), "pim-ssh-host", "pim-ssh")
		u.useGrant(t)

		u.replacePackages(t, "db1", released, "pim-ssh-host", "pim-ssh")
		u.replaceEachBroker(t, released)
		u.useGrant(t)
		u.pim(t, "frank", "audit", "verify").Want(t, 0)

		u.replaceEachBroker(t, packages(t))
		u.upgradePackages(t, "desk", from.version, "pim-ssh")
	} else {
		u.upgradePackages(t, "desk", from.version, "pim-ssh")
		u.upgradeAllBrokers(t, from)
	}
	u.wantSessionAlive(t, "brokers")
	if from != oldestRelease { // hosts of 0.5.0 and later stay connected
		u.useGrant(t)
	}

	for _, host := range bothHosts {
		u.upgradePackages(t, host, from.version, "pim-ssh-host", "pim-ssh")
	}
	u.awaitLogin(t, "alice") // with the host list, certificate and ssh_config that the old release saved
	u.pim(t, "dave", "cluster", "rules", strconv.Itoa(brokerevent.Rules), "--yes").Want(t, 0)
	u.approve(t, pending, "bob")
	u.pim(t, "erin", "access", "cert", grantOf(pending)).Want(t, 0)
	u.awaitLogin(t, "erin")
	u.wantSessionAlive(t, "after")
	u.pim(t, "dave", "revoke", grantOf(open), "--why", "enough").Ended(t)
	u.session.Wait(t, timeout)
	u.pim(t, "frank", "audit", "verify").Want(t, 0)
	if from != oldestRelease {
		u.wantAptHookHarmless(t)
	}
}

func (u inPlaceUpgrade) awaitLogin(t *testing.T, user string) {
	t.Helper()
	wait.Within(t, user+"'s login", timeout, func() bool { return u.ssh(t, user, "postgres@db1", "true").Code == 0 })
}

func (u inPlaceUpgrade) wantSessionAlive(t *testing.T, word string) {
	t.Helper()
	u.session.Type(t, word)
	u.session.Expect(t, "alive "+word, timeout)
}

func (u inPlaceUpgrade) awaitAnswer(t *testing.T, broker string) {
	t.Helper()
	wait.Within(t, broker+" to answer", timeout, func() bool {
		return u.As(t, "dave", "env", "PIM_SSH_BROKER="+broker+":7443", "pim-ssh", "account", "whoami").Code == 0
	})
}

// useGrant has erin log in under a new grant, and cancel it.
func (u inPlaceUpgrade) useGrant(t *testing.T) {
	t.Helper()
	grant := u.grant(t, "erin", "db-admin@db1", "10m", "bob")
	u.awaitLogin(t, "erin")
	u.pim(t, "erin", "cancel", grant, "--wait", "1m").Ended(t)
}

// replaceEachBroker installs a package on one broker at a time.
func (u inPlaceUpgrade) replaceEachBroker(t *testing.T, files map[string]string) {
	t.Helper()
	for _, broker := range upgradedBrokers {
		u.replacePackages(t, broker, files, "pim-ssh-broker")
		u.awaitAnswer(t, broker)
	}
}

func (u inPlaceUpgrade) upgradeAllBrokers(t *testing.T, from release) {
	t.Helper()
	for _, broker := range upgradedBrokers {
		u.Exec(t, broker, "systemctl", "stop", "pim-brokerd").Want(t, 0)
	}
	for _, broker := range upgradedBrokers {
		u.upgradePackages(t, broker, from.version, "pim-ssh-broker")
		u.Exec(t, broker, "systemctl", "start", "--no-block", "pim-brokerd").Want(t, 0)
	}
	for _, broker := range upgradedBrokers {
		u.awaitAnswer(t, broker)
	}
}

// wantAptHookHarmless checks that apt works with the hook that the release wrote on web1, and that the hook is removed
// with the host's other changes.
func (u inPlaceUpgrade) wantAptHookHarmless(t *testing.T) {
	t.Helper()
	u.Exec(t, "web1", "sh", "-exc", `hook=/etc/apt/apt.conf.d/50pim-ssh
		test -e $hook
		apt install --yes --reinstall /root/pim-ssh.deb
		pim-hostd release
		test ! -e $hook`).Want(t, 0)
}
