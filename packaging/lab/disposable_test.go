//go:build lab && slow

package lab

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/packaging/lab/labtest"
)

// disposable is a lab whose db1 has the files that `make test-machine` needs, and prebuilt packages.
type disposable struct{ *labtest.Lab }

// machineTarget is the make command under test, without the DISPOSABLE=yes that it needs in order to start.
const machineTarget = "make -C /srv/source test-machine PACKAGE_DIR=/srv/packages"

// machineLimit is how long `make test-machine` may take on a busy computer.
const machineLimit = 10 * time.Minute

func newDisposable(t *testing.T, system, packageGlob string) disposable {
	t.Helper()
	d := disposable{labtest.Up(t, "--bare", "--brokers", "0", "--hosts", "1", "--system", "db1="+system)}
	program, err := exec.LookPath("make")
	if err != nil {
		t.Fatal(err)
	}
	d.Put(t, "db1", "/usr/local/bin/make", 0o755, read(t, program))
	for _, file := range []string{"Makefile", "packaging/build.mk", "packaging/test/machine/run.sh"} {
		d.Put(t, "db1", "/srv/source/"+file, 0o755, read(t, filepath.Join(top, file)))
	}

	files, _ := filepath.Glob(filepath.Join(top, packageGlob)) // the pattern is valid
	for _, file := range files {
		d.Put(t, "db1", "/srv/packages/"+filepath.Base(file), 0o644, read(t, file))
	}
	return d
}

func (d disposable) root(t *testing.T, line string) labtest.Result {
	t.Helper()
	return d.Exec(t, "db1", "bash", "-ec", line)
}

// start runs a command on a terminal of db1.
func (d disposable) start(t *testing.T, account, line string) *labtest.Session {
	t.Helper()
	s := d.BeginLab(t, "exec", "db1", "--as", account, "-t", "--", "sh", "-c", line)
	t.Cleanup(func() { t.Log(s.Output()) })
	return s
}

// wantUnchanged runs step, and checks that it leaves the machine as it was. The check does not rely on the script under
// test.
func (d disposable) wantUnchanged(t *testing.T, step func()) {
	t.Helper()
	const state = `find /etc/{ssh,pam.d,sudoers*,passwd,group} -type f | sort | xargs sha256sum
		ls -A /home /tmp
		find /etc /usr /var/lib -maxdepth 3 -name 'pim-*' ! -path '/var/lib/systemd/*'
		systemctl list-units --no-legend --plain --state=active 'pim-*' ssh.socket | cut -d ' ' -f 1
		pgrep -a '^(pim-|script$)' || true`
	before := d.root(t, state).Want(t, 0).Out
	step()
	if diff := cmp.Diff(before, d.root(t, state).Want(t, 0).Out); diff != "" {
		t.Errorf("the machine has changed (-before +after):\n%s", diff)
	}
}

// wantPass runs `make test-machine` with sudo from an account, and checks that it passes and leaves the machine
// unchanged.
func (d disposable) wantPass(t *testing.T, account string) {
	t.Helper()
	d.wantUnchanged(t, func() {
		s := d.start(t, account, "sudo /usr/local/bin/"+machineTarget+" DISPOSABLE=yes")
		wantWords(t, s.Wait(t, machineLimit).Want(t, 0).Out, "PASSED on ")
	})
}

func TestMachineTestScriptPassesOnDebian12(t *testing.T) {
	parallel(t)
	packages(t)
	d := newDisposable(t, "bookworm", "build/*.deb")
	d.root(t, "systemctl stop ssh").Want(t, 0)
	d.wantPass(t, "root")
	d.root(t, "systemctl is-active ssh").Refused(t)
}

// likeARunner is a shell script that gives a machine the quirks of GitHub's Ubuntu runners. alice plays the runner's
// account.
const likeARunner = `
usermod --password '!*' root
echo 'alice ALL=(root) NOPASSWD:ALL' >/etc/sudoers.d/runner
chmod -R 777 /usr/share/pam* /usr/local/bin
chmod 777 /usr/share
chown alice /usr/share
printf '%s\n' XDG_CONFIG_HOME=/home/alice/.config XDG_RUNTIME_DIR=/run/user/1001 >>/etc/environment
echo 'session required pam_limits.so' | tee -a /etc/pam.d/common-session /etc/pam.d/common-session-noninteractive
printf '[Service]\nExecStart=/usr/bin/sleep infinity\n' >/etc/systemd/system/walinuxagent.service
systemctl start walinuxagent
systemctl disable --now ssh.service
systemctl enable --now ssh.socket
`

func TestMachineTestScriptPassesOnASimulatedGitHubRunner(t *testing.T) {
	parallel(t)
	packages(t)
	d := newDisposable(t, "bookworm", "build/*.deb")
	d.root(t, likeARunner).Want(t, 0)
	d.Exec(t, "db1", "bash", "-ec", string(read(t, top+"/packaging/test/machine/prepare-runner.sh"))).Want(t, 0)
	d.wantPass(t, "alice")
}

func TestMachineTestScriptRefusesAMachineThatMayNotBeDisposable(t *testing.T) {
	parallel(t)
	packages(t)
	d := newDisposable(t, "bookworm", "build/*.deb")
	for _, c := range []struct{ sentence, setup, account, flag, want string }{
		{"without the flag", "", "root", "", "a VM that you can throw away"},
		{"with another value", "", "root", "DISPOSABLE=no", "a VM that you can throw away"},
		{"without root", "", "alice", "DISPOSABLE=yes", "needs root"},
		{"if its account exists", "useradd machinetest", "root", "DISPOSABLE=yes", "the account machinetest exists"},
		{"with a removed broker's data", "userdel machinetest; mkdir -p /var/lib/pim-ssh/broker", "root", "DISPOSABLE=yes",
			"has pim-ssh (/var/lib/pim-ssh)"},
		{"with a package", "rm -r /var/lib/pim-ssh; dpkg -i /srv/packages/pim-ssh_*.deb", "root", "DISPOSABLE=yes",
			"/bin/pim-ssh), which the test would delete"},
	} {
		t.Run(c.sentence, func(t *testing.T) {
			d.root(t, c.setup).Want(t, 0)
			d.wantUnchanged(t, func() {
				got := d.ExecAs(t, "db1", c.account, "sh", "-c", machineTarget+" "+c.flag).Refused(t)
				wantWords(t, got.Err, c.want)
				if strings.Contains(got.Out, "==") {
					t.Errorf("it began a step:\n%s", got.Out)
				}
			})
		})
	}
}

func TestMachineTestScriptCleansUpAfterCtrlC(t *testing.T) {
	parallel(t)
	packages(t)
	d := newDisposable(t, "bookworm", "build/*.deb")
	for _, moment := range []string{"== install the packages", "$ sudo pim-hostd join", "== sudo works under the grant"} {
		t.Run(moment, func(t *testing.T) {
			d.wantUnchanged(t, func() {
				// A test that was started in the background inherits an ignored SIGINT.
				s := d.start(t, "root", "exec env --default-signal=INT "+machineTarget+" DISPOSABLE=yes")
				s.Expect(t, moment, machineLimit)
				s.Type(t, "\x03")
				wantWords(t, s.Wait(t, machineLimit).Refused(t).Out, "INTERRUPTED on ")
			})
		})
	}
}

func TestMachineTestScriptFailsIfThePAMModuleIsBroken(t *testing.T) {
	parallel(t)
	deb := packages(t)["pim-ssh-host"]
	d := newDisposable(t, "bookworm", "build/*.deb")
	for _, c := range []struct{ sentence, replacement, step string }{
		{"it cannot be loaded", "/etc/hostname", "protect this machine"},
		{"it allows everything", "/usr/lib/*/security/pam_permit.so", "sudo is refused without a grant"},
	} {
		t.Run(c.sentence, func(t *testing.T) {
			// The checksums are renewed, as if the module had been built that way.
			d.root(t, `deb=/srv/packages/`+filepath.Base(deb)+`
				dpkg-deb --raw-extract $deb /srv/tree
				cd /srv/tree
				cp `+c.replacement+` usr/lib/*/security/pam_pim.so
				find usr -type f | xargs md5sum >DEBIAN/md5sums
				dpkg-deb -Znone --build . $deb
				rm -r /srv/tree`).Want(t, 0)
			d.wantUnchanged(t, func() {
				got := d.start(t, "root", machineTarget+" DISPOSABLE=yes").Wait(t, machineLimit).Refused(t)
				wantWords(t, got.Out, "FAILED on ", "at the step: "+c.step, "-- the journal", "pam_pim")
			})
		})
	}
}
