//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// TestBackupSystemdUnitWorksAsDocumented sets up the backup job as its guide says, under admin MFA, admin roles and two
// stewards.
func TestBackupSystemdUnitWorksAsDocumented(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "1", "--hosts", "1"))
	r.givePackages(t, debs, "b1", "desk")
	r.plugInSecurityKeys(t)
	for _, heading := range []string{"1. Start with one broker", "5. Require MFA of admins", "6. Add stewards and users"} {
		r.follow(t, readGuide(t, "deploy/production.md").section(t, heading))
	}
	run := func(prompt, line string, shows ...string) {
		t.Helper()
		r.typeCommand(t, guideCommand{prompt: prompt, line: line, shows: shows})
	}
	run("dave$", "pim-ssh policy add-admin-roles")
	run("dave$", "pim-ssh policy edit stewards.threshold=2 archive.at=/srv/archive archive.keep=1s")
	run("desk#", "install -d /srv/archive; ! systemctl is-enabled pim-ssh-backup.timer", "disabled")
	run("desk#", "! /usr/share/pim-ssh/setup-backup CODE AGE-SECRET-KEY-1Q", "usage")

	r.follow(t, readGuide(t, "operate/backup.md").section(t, "Schedule backups"))
	run("desk#", "/usr/share/pim-ssh/setup-backup pim1.user.b1:7443.… age1…") // it is safe to repeat
	run("desk#", "systemctl is-enabled pim-ssh-backup.timer && systemctl is-active pim-ssh-backup.timer")

	// Without the broker's name, the job needs a proxy. The setting is kept until another replaces it.
	const setUp = "/usr/share/pim-ssh/setup-backup pim1.user.b1:7443.… age1…"
	proxy := r.startProxy(t)
	run("desk#", "cp /etc/hosts /root/hosts && sed -i '/ b1$/d' /etc/hosts && ! getent hosts b1")
	run("desk#", "PIM_SSH_PROXY="+proxy+" "+setUp)
	run("desk#", setUp)
	run("desk#", "stat -c %a /etc/pim-ssh/backup.env", "600")
	run("desk#", "cp /root/hosts /etc/hosts && PIM_SSH_PROXY= "+setUp+" && ! grep http /etc/pim-ssh/backup.env")

	// Its backup can be restored, and it continues afterwards.
	run("desk#", "cp -r /var/backups/pim-ssh /home/dave/backups && chown -R dave /home/dave/backups")
	run("b1#", "systemctl stop pim-brokerd")
	run("dave$", "pim-ssh cluster restore backups --identity backup.key --custodian ~/.config/pim-ssh/recovery-key "+
		"--why 'INC-77 disks lost' --out epoch")
	run("b1#", "pim-brokerd quarantine && pim-brokerd restore epoch && systemctl start pim-brokerd")
	run("dave$", "pim-ssh cluster status", "restored from a backup")
	run("desk#", `s=$(date +%s); until [ "$(date +%s)" != "$s" ]; do sleep 0.1; done`) // a request must be newer than the restore
	run("desk#", "systemctl start pim-ssh-backup")

	run("dave$", "pim-ssh request operator --why archive --no-wait", "r-7k2mq")
	run("carol$", "pim-ssh approve r-7k2mq")
	if alerts := r.pim(t, "dave", "alerts", "--json").Want(t, 0).Out; strings.Contains(alerts, `"person":"pim-ssh-backup"`) {
		t.Errorf("the job raised an alert:\n%s", alerts)
	}

	// Each grant adds three events. A period can end at event 256 or 512, but not between a request and its grant.
	const fill = `cd /; runuser -u pim-ssh-backup -- sh -ec 'for i in $(seq 172); do
		pim-ssh -q cancel "$(pim-ssh -q request pim-ssh-backup --why $i)" --no-wait; done >/dev/null'`
	run("desk#", "install -d -o pim-ssh-backup -g dave -m 2750 /srv/archive; "+fill)
	run("dave$", "pim-ssh audit archive --drop", "only what the backup job has copied", "0 events in 0 periods")
	run("desk#", "systemctl start pim-ssh-backup && test -e /srv/archive/period/000001.json")
	// The operator gets as far as the brokers, which drop nothing in the first week of an archive.
	r.typeCommand(t, guideCommand{prompt: "dave$", line: "pim-ssh audit archive --drop", fails: true,
		shows: []string{"Enter PIN", "takes effect only at"}})
	run("desk#", "rm /srv/archive/tile/entries/000.gz && ! systemctl start pim-ssh-backup")

	run("desk#", "dpkg --purge pim-ssh && ls /var/backups/pim-ssh/*.age")
	run("desk#", "! find /etc /var/lib -maxdepth 4 -name '*backup*' | grep -v /timers/stamp | grep pim-ssh")
}

// startProxy runs tinyproxy on b1, and returns its URL.
func (r *guideReader) startProxy(t *testing.T) string {
	r.Put(t, "b1", "/usr/local/bin/tinyproxy", 0o755, read(t, "/usr/bin/tinyproxy"))
	r.Put(t, "b1", "/etc/tinyproxy.conf", 0o600, []byte("Port 3128\nTimeout 600\nBasicAuth pim s3cret\n"))
	r.Exec(t, "b1", "systemd-run", "/usr/local/bin/tinyproxy", "-d", "-c", "/etc/tinyproxy.conf").Want(t, 0)
	r.awaitSuccess(t, "desk", "root", "nc -z b1 3128")
	address := strings.Fields(r.Exec(t, "desk", "getent", "hosts", "b1").Want(t, 0).Out)[0]
	return "http://pim:s3cret@" + address + ":3128"
}

func TestPurgingBrokerPackageKeepsAuditLogAndDeletesSecrets(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "1", "--hosts", "1"))
	r.givePackages(t, debs, "b1", "desk")
	r.follow(t, readGuide(t, "deploy/production.md").section(t, "1. Start with one broker"))
	checkBrokerWaitsForItsAddress(t, r.Lab)
	checkReinstalledBroker(t, r.Lab)
	r.Exec(t, "b1", "pim-brokerd", "add-notify", "chat", "generic+http://127.0.0.1:8080/hook-secret").Want(t, 0)
	r.Put(t, "b1", "/etc/systemd/system/pim-brokerd.service.d/override.conf", 0o644,
		[]byte("[Service]\nLoadCredential=siem:/root/siem.token\n"))

	said := r.Exec(t, "b1", "dpkg", "--purge", "pim-ssh-broker").Want(t, 0).Err
	if left := r.Exec(t, "b1", "grep", "-rlE", "hook-secret|notify-chat|PRIVATE KEY", "/etc/pim-ssh", "/etc/systemd", "/var/lib/pim-ssh").Out; left != "" {
		t.Errorf("left behind:\n%s", left)
	}
	if !strings.Contains(said, "kept the audit log") || !strings.Contains(said, "/root/siem.token") {
		t.Errorf("it does not say what it kept: %q", said)
	}
	r.Exec(t, "b1", "sh", "-ec", `ls /var/lib/pim-ssh/broker/quarantine/purged-*/record/checkpoint
		rm /etc/systemd/system/pim-brokerd.service.d/override.conf
		dpkg -i pim-ssh-broker_*.deb`).Want(t, 0)
	checkRepeatedSetup(t, r.Lab)
}
