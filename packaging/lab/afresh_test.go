//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestGuideToStartingAfreshWorksAsWritten follows start-afresh.md on a new deployment.
func TestGuideToStartingAfreshWorksAsWritten(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "1", "--hosts", "2"))
	r.givePackages(t, debs, "b1", "db1", "web1", "desk")
	const initCommand = "pim-ssh init pim1.broker.b1:7443.…"
	const joinCommand = "pim-hostd join pim1.host.b1:7443.… --enforce"
	for _, c := range []guideCommand{
		{prompt: "b1#", line: "apt install ./pim-ssh-broker_*.deb"},
		{prompt: "db1#", line: "apt install ./pim-ssh-host_*.deb ./pim-ssh_*.deb"},
		{prompt: "desk#", line: "apt install ./pim-ssh_*.deb"},
		{prompt: "b1#", line: "pim-brokerd setup --address b1:7443", shows: []string{initCommand}},
		{prompt: "dave$", line: initCommand},
		{prompt: "dave$", line: "pim-ssh host add db1", shows: []string{joinCommand}},
		{prompt: "db1#", line: joinCommand},
	} {
		r.typeCommand(t, c)
	}
	t.Run("break-glass straight after join", func(t *testing.T) {
		r.AwaitSSHD(t, "db1")
		shell := r.Begin(t, "dave", "pim-ssh", "breakglass", "open", "db1", "--key", ".config/pim-ssh/recovery-key")
		shell.Expect(t, "breakglass@", time.Minute)
		shell.Type(t, "exit")
		shell.Wait(t, time.Minute).Want(t, 0)
	})
	root := func(t *testing.T, machine, script string) {
		t.Helper()
		r.Exec(t, machine, "sh", "-ec", script).Want(t, 0)
	}
	wantWayOut := func(t *testing.T, host string) {
		t.Helper()
		r.awaitSuccess(t, host, "root", "journalctl -u pim-hostd | tail -n 30 | grep -q 'join CODE --replace'")
		r.awaitSuccess(t, host, "root", "pim-hostd doctor | grep -q 'join CODE --replace'")
	}
	wantLogin := func(t *testing.T, host string) {
		t.Helper()
		r.As(t, "dave", "pim-ssh", "request", "root@"+host, "--why", "it works").Want(t, 0)
		wait.Within(t, "a login to "+host, time.Minute, func() bool { return r.ssh(t, "dave", "root@"+host, "true").Code == 0 })
	}
	runStep(t, "downgrade", func(t *testing.T) { wantDowngradeRefused(t, r.Lab) })
	r.followGuide(t, "operate/start-afresh.md", guideChecks{
		"A clone": func(t *testing.T, follow func()) {
			root(t, "db1", "tar -cf copy.tar /var/lib/pim-ssh/host /etc/ssh/ssh_host_* /etc/machine-id || test $? = 1")
			r.Put(t, "web1", "/root/copy.tar", 0o600, r.Get(t, "db1", "/root/copy.tar"))
			root(t, "web1", `apt install ./pim-ssh-host_*.deb ./pim-ssh_*.deb; tar --overwrite -C / -xf copy.tar
				systemctl restart systemd-journald; systemctl enable --now pim-hostd.socket pim-hostd; pim-hostd enforce`)
			wantWayOut(t, "web1")
			follow()
			wantLogin(t, "web1")
			wantLogin(t, "db1")
			line := r.As(t, "dave", "pim-ssh", "host", "add", "h3", "--yes").Want(t, 0).Out
			underGrant := r.ssh(t, "dave", "root@db1", strings.TrimSpace(line)+" --replace").Want(t, 1)
			if !strings.Contains(underGrant.Err, "running under grants") {
				t.Errorf("under a grant: %s", underGrant.Err)
			}
			r.awaitSuccess(t, "db1", "root", `test -z "$(ls /run/pim-ssh/sessions)"`)
		},
		"A new machine-id": func(t *testing.T, follow func()) {
			root(t, "db1", "systemd-id128 new >/etc/machine-id; systemctl restart systemd-journald; ! systemctl restart pim-hostd")
			wantWayOut(t, "db1")
			follow()
			wantLogin(t, "db1")
		},
		"The broker was set up anew": func(t *testing.T, follow func()) {
			root(t, "b1", "apt purge -y pim-ssh-broker; rm -r /var/lib/pim-ssh; apt install ./pim-ssh-broker_*.deb")
			r.As(t, "dave", "mv", ".config/pim-ssh/recovery-key", "old-key").Want(t, 0)
			var shell *labtest.Session
			r.after["pim-ssh host add db1"] = func(t *testing.T) {
				wantWayOut(t, "db1")
				shell = r.Begin(t, "dave", "sh", "-c", "cd old-kit; ssh -F ssh_config -i ../old-key db1")
				wait.Within(t, "break-glass", time.Minute, func() bool { return strings.Contains(shell.Output(), "breakglass@") })
				shell.Type(t, "sudo pim-hostd join "+r.values["pim1.host.b1:7443.…"]+" --replace; echo status=$?")
				wait.Within(t, "join", 2*time.Minute, func() bool { return strings.Contains(shell.Output(), "status=0") })
			}
			follow()
			wantLogin(t, "db1")
			shell.Type(t, "sudo -n true; exit")
			shell.Wait(t, time.Minute).Want(t, 0)
		},
		"Uninstall everything": func(t *testing.T, follow func()) {
			root(t, "db1", "mkdir -p .ssh; echo '"+r.publicKey(t, "dave")+"' >>.ssh/authorized_keys")
			root(t, "db1", "touch /etc/apt/apt.conf.d/50pim-ssh") // as on a host that was upgraded from 0.7.0
			follow()
			r.As(t, "dave", "ssh", "-o", "StrictHostKeyChecking=accept-new", "root@db1",
				"test ! -e /var/lib/pim-ssh -a ! -e /etc/apt/apt.conf.d/50pim-ssh").Want(t, 0)
		},
	})
}

// wantDowngradeRefused checks that db1 refuses a package labelled 0.6.0, from both apt and dpkg.
func wantDowngradeRefused(t *testing.T, l *labtest.Lab) {
	l.Exec(t, "db1", "sh", "-exc", `dpkg-deb -R pim-ssh-host_*.deb old
		sed -i "s/$(dpkg-deb -f pim-ssh-host_*.deb Version)/0.6.0/" old/DEBIAN/control old/DEBIAN/preinst
		dpkg-deb -Znone -b old old.deb
		apt install -y --allow-downgrades ./old.deb >apt.log 2>&1 && exit 1
		dpkg -i old.deb >dpkg.log 2>&1 && exit 1
		grep 'cannot downgrade to 0.6.0' apt.log
		grep 'cannot downgrade to 0.6.0' dpkg.log
		test -z "$(dpkg --audit)"
		apt install -y --reinstall ./pim-ssh-host_*.deb`).Want(t, 0)
}
