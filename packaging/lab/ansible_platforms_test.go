//go:build lab && platforms

package lab

import (
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// mixedInventory is a shell script that replaces Ansible's inventory with a directory. That lists db1 by its IP address,
// and web1 by an alias that is not a valid host name.
const mixedInventory = `rm inventory; mkdir -p inventory/hosts; cat >inventory/hosts/all <<END
[pim_ssh_brokers]
b1 pim_ssh_ca_type=ecdsa
[pim_ssh_hosts]
$(getent hosts db1 | cut -d' ' -f1) pim_ssh_host_name=db1 pim_ssh_key_type=ecdsa
WEB_01 pim_ssh_host_name=web1 ansible_host=web1
END`

// exemptions is a shell script that writes db1's draft settings, with the fields of host.yaml that a draft for
// companyHost does not use.
const exemptions = `cat >draft/hosts/db1.yaml <<END
exempt: [{account: nagios, patterns: ["/usr/bin/wc -l /etc/[s]hadow"]}]
exempt_keys: [{account: root, key: "$(cut -d' ' -f1,2 job.pub)", command: "echo the job of {{ root }}"}]
END`

// One playbook takes a broker and a host with rpm and a host with dpkg to enforcing, from the packages of a release.
func TestAnsiblePlaybookSetsUpBothRPMAndDebHosts(t *testing.T) {
	parallel(t)
	var files []string
	for _, arch := range []string{"amd64", "arm64"} {
		makeLocked(t, "portable", "ARCH="+arch)
		found, err := filepath.Glob(filepath.Join(top, "build/linux-"+arch, "*.[dr][ep][bm]"))
		if err != nil || len(found) != 6 {
			t.Fatalf("want three debs and three rpms: %q, %v", found, err)
		}
		files = append(files, found...)
	}
	s := fullLab{labtest.Up(t, "--bare", "--system", "b1=rhel-layout", "--system", "db1=rhel-layout", "--trixie", "web1",
		"--off", "desk")}
	c := newController(t, s.Lab, files...)
	c.mustRun(t, mixedInventory)

	// The other processor's rpm and this one's deb are there.
	c.mustRun(t, "mkdir away; mv pim-ssh-host-*.$(uname -m).rpm away")
	c.wantSays(t, false, play, "must have exactly one pim-ssh-host-[0-9]*."+strings.TrimSpace(c.mustRun(t, "uname -m"))+".rpm")
	c.mustRun(t, "mv away/* .")
	c.wantSays(t, true, play+" --check -l '!WEB_01,!b1'", "is unknown until pim-ssh-host")
	wantUntouched(t, s.Lab)

	holdLock(t, s.Lab, "b1", lockFile("/var/lib/rpm/.rpm.lock"))
	holdLock(t, s.Lab, "db1", "import dnf.lock; dnf.lock.build_rpmdb_lock('/var/lib/dnf', True).__enter__()")
	c.wantSays(t, true, play)
	for _, machine := range []string{"b1", "db1"} {
		s.Exec(t, machine, "systemctl", "-q", "is-active", "holder").Want(t, 4) // gone, so the role met the lock
	}
	c.mustRun(t, `[ "$(find inventory -type f)" = inventory/hosts/all ]; grep ecdsa-sha2 brokers.yaml
		pim-ssh policy draft db1.json web1.json --brokers brokers.yaml --steward dave
		pim-ssh policy sign draft/policy.yaml --first --out chain
		`+quickly+play+` -l b1 -e pim_ssh_bootstrap=true
		pim-ssh login --no-sso chain; pim-ssh host token --from hosts.txt; ssh-keygen -q -t ed25519 -N '' -f job
		`+exemptions)

	// A host that cannot enforce keeps its token, and the other goes on.
	const weak = "/etc/systemd/system/service.d/weak.conf"
	s.Put(t, "web1", weak, 0o644, []byte("[Service]\nKillMode=process\n"))
	c.wantSays(t, false, quickly+play+" -l pim_ssh_hosts -e pim_ssh_mode=observe", "cannot enforce", "weak.conf: KillMode=process")
	s.Exec(t, "db1", "sh", "-c", "ssh-keygen -l -f $(find /var/lib/pim-ssh -name identity) | grep ECDSA").Want(t, 0)
	s.Exec(t, "web1", "test", "-e", "/var/lib/pim-ssh/host/enrolment.json").Want(t, 1)
	s.Exec(t, "web1", "rm", weak).Want(t, 0)
	c.mustRun(t, quickly+play+" -l WEB_01 -e pim_ssh_mode=observe; "+play+" -l pim_ssh_hosts -e pim_ssh_mode=enforce")

	for _, host := range bothHosts {
		s.ExecAs(t, host, "nagios", "sudo", "-n", "wc", "-l", "/etc/shadow").Want(t, 0)
		s.ExecAs(t, host, "ansible", "sudo", "-n", "id").Refused(t)
	}
	c.wantSays(t, true, "ssh -F none -o UserKnownHostsFile="+c.state+"/known_hosts -o IdentitiesOnly=yes -i job root@db1 id",
		"the job of {{ root }}")
	c.mustRun(t, `pim-ssh login --no-sso chain --key ansible.key; pim-ssh request ansible@db1,web1 --for 30m --why "nightly run"`)
	c.wantSecondRunUnchanged(t, s)
}
