//go:build lab && (medium || slow)

package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestFirstLoginTakesFiveCommandsAndASecondUserFourMore starts from bare machines. It types the first command of each
// task, and after that only what a command printed.
func TestFirstLoginTakesFiveCommandsAndASecondUserFourMore(t *testing.T) {
	parallel(t)
	debs := packages(t)
	d := firstLogin(t, labtest.Up(t, "--bare", "--brokers", "1", "--hosts", "1"), debs)
	if len(d.typed) != 5 {
		t.Errorf("the first login took %d commands: %q", len(d.typed), d.typed)
	}
	d.addSecondUser(t)
	if len(d.typed) != 9 {
		t.Errorf("both users took %d commands: %q", len(d.typed), d.typed)
	}

	// Somebody finds the used lines in a shell history.
	for _, stolen := range d.typed {
		if strings.HasPrefix(stolen, "pim-ssh ") && strings.Contains(stolen, " pim1.") {
			if got := d.As(t, "mallory", "sh", "-c", stolen+" --yes"); got.Code == 0 || !strings.Contains(got.Err, "already") {
				t.Errorf("%s again: exit code %d\n%s%s", stolen, got.Code, got.Out, got.Err)
			}
		}
	}
	d.wantNoAccess(t, "mallory", "db1", "root")
	wait.Within(t, "db1 to end the grant that nobody approved", time.Minute, func() bool {
		return d.ssh(t, "dave", "root@db1", "true").Code == 255
	})

	// The recovery key alone opens the host while the broker is dead.
	d.Kill(t, "b1")
	recovery := d.start(t, "dave$", "pim-ssh breakglass open db1 --key ~/.config/pim-ssh/recovery-key")
	recovery.await(t, `breakglass@db1:\S+\$`)
	recovery.Type(t, "exec sudo -i")
	recovery.wantRoot(t)
}

// firstLogin installs our packages on a bare lab, and types the five commands that take dave to root on db1. Only b1 is
// set up as a broker.
func firstLogin(t *testing.T, l *labtest.Lab, debs map[string]string) *newDeployment {
	t.Helper()
	d := &newDeployment{fullLab: fullLab{l}}
	d.installPackages(t, debs)

	command := d.start(t, "b1#", "pim-brokerd setup --address b1:7443").finish(t).next(t, "pim-ssh init ")
	command = d.start(t, "dave$", command).finish(t).next(t, "pim-ssh host add ")
	command = d.start(t, "dave$", strings.Replace(command, "NAME", "db1", 1)).finish(t).next(t, "sudo pim-hostd join ")
	command = d.start(t, "db1#", command).finish(t).next(t, "ssh ")
	d.AwaitSSHD(t, "db1")
	d.start(t, "dave$", command).wantRoot(t)
	return d
}

// addSecondUser types the four commands that take bob, who has no key yet, to root on db1 with dave's approval.
func (d *newDeployment) addSecondUser(t *testing.T) {
	t.Helper()
	d.As(t, "bob", "sh", "-ec", "ssh-add -D; rm ~/.ssh/id_*").Want(t, 0)

	adding := d.start(t, "dave$", "pim-ssh user add bob")
	login := d.start(t, "bob$", adding.next(t, "pim-ssh login "))
	login.await(t, "waiting for dave")
	adding.finish(t)
	ssh := d.start(t, "bob$", login.finish(t).next(t, "ssh "))
	d.start(t, "dave$", ssh.next(t, "pim-ssh approve ")).finish(t)
	ssh.wantRoot(t)
	d.unlockNewKey(t, "bob")
}

// unlockNewKey removes the passphrase from the key that pim-ssh login created, and adds the key to the ssh-agent.
func (s fullLab) unlockNewKey(t *testing.T, user string) {
	t.Helper()
	s.As(t, user, "sh", "-ec", "ssh-keygen -p -P '"+typedPassphrase+"' -N '' -f ~/.ssh/id_ecdsa; ssh-add").Want(t, 0)
}

// installPackages installs on each machine the packages for its role: broker, host or workstation.
func (d *newDeployment) installPackages(t *testing.T, debs map[string]string) {
	t.Helper()
	order, err := os.ReadFile(filepath.Join("/run/pim-lab", d.Name(), "order"))
	if err != nil {
		t.Fatal(err)
	}
	for machine := range strings.FieldsSeq(string(order)) {
		names := []string{"pim-ssh-host", "pim-ssh"}
		if machine == "desk" {
			names = []string{"pim-ssh"}
		} else if strings.HasPrefix(machine, "b") {
			names = []string{"pim-ssh-broker"}
		}
		install := []string{"apt-get", "install", "--yes"}
		for _, name := range names {
			path := "/root/" + filepath.Base(debs[name])
			d.Put(t, machine, path, 0o644, read(t, debs[name]))
			install = append(install, path)
		}
		d.Exec(t, machine, install...).Want(t, 0)
	}
}

// wantRoot checks that ssh opens a root shell on db1, and exits that shell.
func (c *typedCommand) wantRoot(t *testing.T) {
	t.Helper()
	c.await(t, `root@db1:\S+#`)
	c.Type(t, `echo "I am $(id -u) on $(hostname)"; exit`)
	c.await(t, "I am 0 on db1")
	c.finish(t)
}
