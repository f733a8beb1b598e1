//go:build lab && (medium || slow)

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// tunnelSection is the section of deploy/bastion.md that TestCloudAgentsAreReportedAndSSHWorksThroughTunnels follows.
const tunnelSection = "Tailscale, Session Manager and IAP"

// The daemons and programs of other projects are stand-ins here: units that sleep, and the scripts in testdata/tunnels.
func TestCloudAgentsAreReportedAndSSHWorksThroughTunnels(t *testing.T) {
	parallel(t)
	r := newGuideReader(t, labtest.Up(t, "--hosts", "2"))
	for _, name := range []string{"aws", "gcloud", "tailscale", "relay"} {
		script := read(t, filepath.Join(top, "packaging/lab/testdata/tunnels", name))
		r.Put(t, "desk", "/usr/bin/"+name, 0o755, script)
		r.Put(t, "web1", "/usr/bin/"+name, 0o755, script)
	}
	t.Run("Tailscale SSH is turned on", r.turnOnTailscaleSSH)
	t.Run("hints", r.followAgentHints)
	t.Run("tunnels", r.followTunnels)
}

// onWeb1 runs a shell command as root on web1, and returns its stdout and stderr. The command must succeed.
func (r *guideReader) onWeb1(t *testing.T, line string) string {
	t.Helper()
	return r.Exec(t, "web1", "sh", "-ec", "exec 2>&1; "+line).Want(t, 0).Out
}

// startStandIns installs and starts idle systemd services with the given names on web1, in place of the real cloud
// agents.
func (r *guideReader) startStandIns(t *testing.T, units ...string) {
	t.Helper()
	for _, unit := range units {
		r.Put(t, "web1", "/usr/lib/systemd/system/"+unit+".service", 0o644,
			[]byte("[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"))
	}
	r.onWeb1(t, "systemctl enable --now "+strings.Join(units, " "))
}

func (r *guideReader) turnOnTailscaleSSH(t *testing.T) {
	r.startStandIns(t, "tailscaled")
	r.onWeb1(t, "tailscale set --ssh=false")
	if got := r.onWeb1(t, "pim-hostd standing"); strings.Contains(got, "tailscale") {
		t.Errorf("Tailscale without SSH is listed:\n%s", got)
	}

	grant := r.grant(t, "alice", "root@web1", "10m", "bob", "carol")
	r.awaitSuccess(t, "web1", "alice", "sudo -n tailscale set --ssh")
	r.pim(t, "alice", "cancel", grant).Ended(t)
	wait.Within(t, "an alert about Tailscale SSH", timeout, func() bool {
		alerts := r.pim(t, "frank", "alerts", "-o", "json").Out
		return regexp.MustCompile(`"rule":"standing_privilege".*tailscale-ssh`).MatchString(alerts)
	})
	got := r.pim(t, "frank", "audit", "standing", "--check")
	if got.Code != 1 || !strings.Contains(got.Out, "Tailscale SSH") {
		t.Errorf("audit standing --check: exit code %d\n%s%s", got.Code, got.Out, got.Err)
	}
}

// followAgentHints checks that the advice of `pim-hostd enforce` about cloud agents works. It first accepts every agent
// in host.yaml, and then turns each one off.
func (r *guideReader) followAgentHints(t *testing.T) {
	names := []string{"amazon-ssm-agent", "waagent", "azure-arc", "google-guest-agent", "google-osconfig-agent",
		"tailscale-ssh", "teleport", "salt-minion", "landscape-client", "qemu-guest-agent"}
	r.startStandIns(t, "amazon-ssm-agent", "walinuxagent", "extd", "gcad", "google-guest-agent", "google-osconfig-agent",
		"tailscaled", "teleport", "salt-minion", "landscape-client", "qemu-guest-agent")
	r.onWeb1(t, `tailscale set --ssh; mkdir -p /etc/landscape /etc/pim-ssh; echo account_name = a >/etc/landscape/client.conf
		groupadd -U mallory empower; groupadd -U mallory microk8s; touch /etc/pim-ssh/host.yaml; cp /etc/pim-ssh/host.yaml /root`)
	if got := r.onWeb1(t, "pim-hostd observe"); !strings.Contains(got, "sudo refuses ssm-user after enforce") {
		t.Errorf("observe does not warn about ssm-user:\n%s", got)
	}
	check := r.onWeb1(t, "pim-hostd check")
	enforced := r.onWeb1(t, "pim-hostd enforce")
	doctor := r.onWeb1(t, "pim-hostd doctor || true") // the agent may still be catching up with the change of mode
	t.Log(enforced)
	for _, name := range names {
		for command, got := range map[string]string{"check": check, "enforce": enforced, "doctor": doctor} {
			if !strings.Contains(got, `accept: ["cloud_agent `+name+`"]`) {
				t.Errorf("%s does not name %s:\n%s", command, name, got)
			}
		}
	}
	for _, want := range []string{"only the ways that we know", "gpasswd -d mallory empower", "gpasswd -d mallory microk8s"} {
		if !strings.Contains(enforced, want) {
			t.Errorf("enforce does not say %q", want)
		}
	}
	grant := r.grant(t, "alice", "root@web1", "10m", "bob", "carol")
	r.awaitSuccess(t, "web1", "alice", "sudo -n true")
	r.pim(t, "alice", "cancel", grant).Ended(t)

	var accepted []string
	for _, m := range regexp.MustCompile(`accept: \[("cloud_agent .*")\]`).FindAllStringSubmatch(enforced, -1) {
		accepted = append(accepted, m[1])
	}
	exemption := regexp.MustCompile(`exempt: \[.*ssm-user.*`).FindString(enforced)
	r.onWeb1(t, "echo '"+exemption+"\naccept: ["+strings.Join(accepted, ", ")+"]' >>/etc/pim-ssh/host.yaml")
	if got := r.onWeb1(t, "pim-hostd observe; pim-hostd check; pim-hostd enforce"); strings.Contains(got, "cloud_agent") ||
		strings.Contains(got, "refuses ssm-user") {
		t.Errorf("after following the hints:\n%s", got)
	}
	if got := r.onWeb1(t, "pim-hostd standing"); strings.Count(got, "accepted cloud agent: ") != len(names) {
		t.Errorf("not every agent is accepted:\n%s", got)
	}

	// The AWS Systems Manager agent creates this account for the first session, and starts its shell without PAM.
	const sessionManager = "setpriv --reuid ssm-user --regid ssm-user --init-groups sudo -n true"
	r.onWeb1(t, `useradd -m ssm-user
		echo 'ssm-user ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/ssm-agent-users; chmod 440 /etc/sudoers.d/ssm-agent-users`)
	r.awaitSuccess(t, "web1", "root", sessionManager)
	r.onWeb1(t, "cp /root/host.yaml /etc/pim-ssh; pim-hostd enforce; ! "+sessionManager)

	for _, m := range regexp.MustCompile(`turn it off \((.*?)\), which also stops`).FindAllStringSubmatch(enforced, -1) {
		r.onWeb1(t, m[1])
	}
	if got := r.onWeb1(t, "pim-hostd standing"); strings.Contains(got, "cloud agent") {
		t.Errorf("after turning every agent off:\n%s", got)
	}
}

// followTunnels follows the manual's section on tunnels once for each ProxyCommand in its table. desk can reach the
// hosts only through b1.
func (r *guideReader) followTunnels(t *testing.T) {
	r.Exec(t, "b1", "sh", "-ec", `
		systemd-run --socket-property=ListenStream=2201 /lib/systemd/systemd-socket-proxyd db1:22
		systemd-run --socket-property=ListenStream=2202 /lib/systemd/systemd-socket-proxyd web1:22`).Want(t, 0)
	r.pim(t, "dave", "breakglass", "kit").Want(t, 0)
	r.Exec(t, "desk", "sh", "-ec", `mkdir -p /media/usb; cp -r /home/dave/break-glass /media/usb; chmod -R a+rX /media
		install -D -o mallory -m 600 -t /home/mallory/bg /root/custodians/c1 /root/custodians/c2`).Want(t, 0)
	r.grant(t, "alice", "db-admin@db1", "1h", "bob")
	r.awaitPlainSSH(t)
	r.Exec(t, "desk", "rm", "/etc/ssh/ssh_known_hosts").Want(t, 0) // from now on only pim-ssh knows the host keys
	r.CutTo(t, "desk", "db1")
	r.CutTo(t, "desk", "web1")

	const page = "deploy/bastion.md"
	rows := regexp.MustCompile("(?m)^\\| [^|]+ \\| `(.+%p.*)` \\|$").FindAllStringSubmatch(
		string(read(t, filepath.Join(top, "packaging/doc", page))), -1)
	if len(rows) != 3 {
		t.Fatalf("the table of tunnels has %d rows", len(rows))
	}
	for _, row := range rows {
		r.As(t, "alice", "sh", "-c", ": >.ssh/config").Want(t, 0)
		r.instead = strings.NewReplacer(rows[0][1], row[1])
		r.follow(t, readGuide(t, page).section(t, tunnelSection))
		r.pim(t, "alice", "access", "ssh", "postgres@db1", "true").Want(t, 0)
	}

	// ssh must reject the host key if the tunnel ends at a host other than db1.
	const toWeb1 = "ProxyCommand=tailscale nc web1 %p"
	if got := r.As(t, "alice", "ssh", "-o", toWeb1, "postgres@db1", "true"); got.Code != 255 || strings.Contains(got.Err, "Permission denied") {
		t.Errorf("ssh through the wrong tunnel: exit code %d\n%s", got.Code, got.Err)
	}
	r.As(t, "mallory", "sh", "-ec", "cd /media/usb/break-glass; sh via web1 -o '"+toWeb1+"' -i ~/bg/c1 -i ~/bg/c2 db1 true").Want(t, 0)

	// The vendors' own instructions put the machine's name in HostName, and %h in the command. That works once the name
	// is the host's address.
	for _, tunnel := range []struct{ name, command string }{
		{"db1.tail1234.ts.net", "tailscale nc %h %p"},
		{"i-0123456789abcdef0", `sh -c "aws ssm start-session --target %h --document-name AWS-StartSSHSession --parameters 'portNumber=%p'"`},
	} {
		r.give(t, "alice$", ".ssh/config", []byte("Host db1\n  HostName "+tunnel.name+"\n  ProxyCommand "+tunnel.command+"\n"))
		r.pim(t, "alice", "access", "ssh", "postgres@db1", "true").Want(t, 0)
		r.pim(t, "dave", "host", "address", "db1", tunnel.name, "--yes", "--allow-unreachable").Want(t, 0)
		r.pim(t, "alice", "login", "--setup").Want(t, 0)
		r.awaitPlainSSH(t)
	}
}

func (r *guideReader) awaitPlainSSH(t *testing.T) {
	t.Helper()
	var got labtest.Result
	wait.Poll(timeout, func() bool {
		got = r.ssh(t, "alice", "postgres@db1", "true")
		return got.Code == 0
	})
	got.Want(t, 0)
}
