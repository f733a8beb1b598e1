//go:build root

package privileges

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestCloudAgentsAreFoundByTheirUnits(t *testing.T) {
	const running, enabled = "/sys/fs/cgroup/", "/etc/systemd/system/multi-user.target.wants/"
	for path, want := range map[string]string{
		running + "system.slice/amazon-ssm-agent.service/cgroup.procs":                                         "amazon-ssm-agent",
		running + "system.slice/snap.amazon-ssm-agent.amazon-ssm-agent.service/cgroup.procs":                   "amazon-ssm-agent",
		running + "azure.slice/walinuxagent.service/cgroup.procs":                                              "waagent",
		running + "azure.slice/waagent.service/cgroup.procs":                                                   "waagent", // masking does not stop it
		running + "user.slice/user-1000.slice/user@1000.service/app.slice/waagent.service/cgroup.procs":        "",
		enabled + "google-startup-scripts.service":                                                             "google-guest-agent",
		enabled + "google-guest-compat-manager.service":                                                        "google-guest-agent",
		enabled + "google-osconfig-agent.service":                                                              "google-osconfig-agent",
		enabled + "gcad.service":                                                                               "azure-arc",
		running + "system.slice/qemu-guest-agent.service/cgroup.procs":                                         "qemu-guest-agent",
		`/etc/systemd/system/dev-virtio\x2dports-org.qemu.guest_agent.0.device.wants/qemu-guest-agent.service`: "", // no such device
		enabled + "waagent.service":                                                                            "", // it is masked
		"/etc/systemd/system/amazon-ssm-agent.service":                                                         "", // it is only installed
	} {
		m := Machine{Root: t.TempDir()}
		must(t, os.MkdirAll(m.path(enabled), 0o755))
		must(t, os.Symlink(os.DevNull, m.path("/etc/systemd/system/waagent.service")))
		writeFile(t, m, path, "", 0o644)
		got := ""
		for _, agent := range m.CloudAgents(t.Context()) {
			got += agent.Name
			if len(agent.units) != 1 || !strings.Contains(path, "/"+agent.units[0]+".service") {
				t.Errorf("%s: the fix would disable %v", path, agent.units)
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func TestCloudAgentIsAStandingPrivilege(t *testing.T) {
	m := testMachine(t)
	writeFile(t, m, "/sys/fs/cgroup/azure.slice/waagent.service/cgroup.procs", "", 0o644)
	for accept, want := range map[string]string{"cloud_agent other": "cloud agent", "cloud_agent waagent": "accepted cloud agent"} {
		got := standingPrivileges(t, m, Configuration{Enforcing: true, Accept: []string{accept}})
		if len(got) == 0 || !strings.HasPrefix(got[0], want+": waagent: Azure Run Command") {
			t.Errorf("with %q accepted: %q", accept, got)
		}
	}
}

// tailscaleState returns the text of a tailscaled.state file. The arguments are pairs of a key and its value.
func tailscaleState(entries ...string) string {
	text := `{"_machinekey": "cHJpdmtleTowMA=="`
	for i := 0; i < len(entries); i += 2 {
		text += fmt.Sprintf(",\n  %q: %q", entries[i], base64.StdEncoding.EncodeToString([]byte(entries[i+1])))
	}
	return text + "}"
}

const (
	tailscaleStateFile = "/var/lib/tailscale/tailscaled.state"
	tailscaleProgram   = "/usr/bin/tailscale"
	withSSH            = `{"ControlURL": "https://controlplane.tailscale.com", "RunSSH": true, "WantRunning": true}`
	withoutSSH         = `{"ControlURL": "https://controlplane.tailscale.com", "RunSSH": false, "WantRunning": true}`
	encryptedState     = `{"key": {"Private": "AA==", "Public": "AA=="}, "nonce": "AA==", "data": "AA=="}`
	landscapeConfig    = "/etc/landscape/client.conf"
	landscapeAccount   = "[client]\naccount_name = standalone\ncomputer_title = db1\n"
)

func tailscaleAnswers(prefs string) string {
	return "#!/bin/sh\n[ \"$*\" = 'debug prefs' ] && echo '" + prefs + "'\n"
}

// agentSettings are test cases for the settings of a running cloud or access agent. files has pairs of a path and its
// content, and want is "on", "off" or "unreadable".
var agentSettings = map[string]struct {
	unit, want string
	files      []string
}{
	"Azure's default":          {"waagent", "on", []string{"/etc/waagent.conf", "# Extensions.Enabled=n\nExtensions.Enabled=y\n"}},
	"Azure without extensions": {"waagent", "off", []string{"/etc/waagent.conf", "Extensions.Enabled=N # no\n"}},
	"Azure's last line wins":   {"waagent", "on", []string{"/etc/waagent.conf", "Extensions.Enabled=n\n Extensions.Enabled = y\n"}},
	"Azure ignores no":         {"waagent", "on", []string{"/etc/waagent.conf", "Extensions.Enabled=no\n"}},
	"Azure ignores a colon":    {"waagent", "on", []string{"/etc/waagent.conf", "Extensions.Enabled: n\n"}},
	"Azure ignores 'n'":        {"waagent", "on", []string{"/etc/waagent.conf", "Extensions.Enabled='n'\n"}},
	"Azure reads past a tab":   {"waagent", "on", []string{"/etc/waagent.conf", "Extensions.Enabled=n\n\tExtensions.Enabled=y\n"}},
	"Azure, not a file":        {"waagent", "unreadable", []string{"/etc/waagent.conf/x", ""}},

	"Tailscale SSH in the current profile": {"tailscaled", "on", []string{tailscaleStateFile,
		tailscaleState("_current-profile", "profile-a1b2", "profile-a1b2", withSSH, "profile-c3d4", withoutSSH)}},
	"Tailscale SSH in another profile": {"tailscaled", "off", []string{tailscaleStateFile,
		tailscaleState("_current-profile", "profile-c3d4", "profile-a1b2", withSSH, "profile-c3d4", withoutSSH, "_daemon", withSSH)}},
	"Tailscale's admins can turn SSH on": {"tailscaled", "on", []string{tailscaleProgram,
		tailscaleAnswers(`{"RunSSH": false, "RemoteConfig": true}`)}},
	"Tailscale before profiles": {"tailscaled", "on", []string{tailscaleStateFile, tailscaleState("_daemon", withSSH)}},
	"Tailscale never logged in": {"tailscaled", "off", []string{tailscaleStateFile, tailscaleState()}},
	"Tailscale's first state":   {"tailscaled", "off", []string{tailscaleStateFile, "{}"}},
	"Tailscale without state":   {"tailscaled", "unreadable", nil},
	"Tailscale, encrypted":      {"tailscaled", "unreadable", []string{tailscaleStateFile, encryptedState}},
	"Tailscale, another format": {"tailscaled", "unreadable", []string{tailscaleStateFile, `{"data": "AA=="}`}},
	"Tailscale, encrypted, answers": {"tailscaled", "off", []string{tailscaleStateFile, encryptedState,
		tailscaleProgram, tailscaleAnswers(withoutSSH)}},
	"Tailscale's answer beats an old file": {"tailscaled", "on", []string{tailscaleStateFile, tailscaleState(),
		tailscaleProgram, tailscaleAnswers(withSSH)}},
	"Tailscale does not answer": {"tailscaled", "on", []string{tailscaleStateFile, tailscaleState("_daemon", withSSH),
		tailscaleProgram, "#!/bin/sh\nexit 1\n"}},

	"Teleport without a file": {"teleport", "on", nil},
	"Teleport without PAM": {"teleport", "on", []string{"/etc/teleport.yaml",
		"version: v3\nauth_service:\n  enabled: \"no\"\nssh_service:\n  pam:\n    enabled: false\n"}},
	"Teleport for databases only": {"teleport", "off", []string{"/etc/teleport.yaml",
		"version: v3\nssh_service:\n  enabled: \"no\"\ndb_service:\n  enabled: true\n"}},
	"Teleport, a boolean": {"teleport", "off", []string{"/etc/teleport.yaml", "ssh_service: {enabled: false}\n"}},
	"Teleport, not YAML":  {"teleport", "unreadable", []string{"/etc/teleport.yaml", "ssh_service: [\n"}},

	"Landscape":                    {"landscape-client", "on", []string{landscapeConfig, landscapeAccount}},
	"Landscape only monitors":      {"landscape-client", "off", []string{landscapeConfig, landscapeAccount + "monitor_only = True\n"}},
	"Landscape registered earlier": {"landscape-client", "on", []string{landscapeConfig, "[client]\nlog_level = info\n"}},
	"Landscape, not a file":        {"landscape-client", "unreadable", []string{landscapeConfig + "/x", ""}},

	"Salt as a user with sudo":  {"salt-minion", "on", []string{"/etc/salt/minion", "user: salt\nsudo_user: root\n"}},
	"QEMU 7 ignores allow-rpcs": {"qemu-guest-agent", "on", []string{"/etc/qemu/qemu-ga.conf", "[general]\nallow-rpcs=guest-ping\n"}},
}

func TestCloudAgentsCountOnlyIfTheyGiveRoot(t *testing.T) {
	for name, row := range agentSettings {
		m := Machine{Root: t.TempDir(), Limits: DefaultLimits()}
		writeFile(t, m, "/sys/fs/cgroup/system.slice/"+row.unit+".service/cgroup.procs", "", 0o644)
		for i := 0; i < len(row.files); i += 2 {
			writeFile(t, m, row.files[i], row.files[i+1], 0o755)
		}

		got := "off"
		for _, agent := range m.CloudAgents(t.Context()) {
			got = "on"
			if strings.Contains(agent.Finding(nil).What, "cannot be read") {
				got = "unreadable"
			}
		}
		if got != row.want {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}

func TestHintToTurnOffACloudAgentSaysWhatElseWouldStop(t *testing.T) {
	for _, agent := range cloudAgents {
		safe, risky, _ := strings.Cut(agent.Finding(nil).Next, "; or turn it off")
		if !strings.Contains(safe, "accept") || strings.Contains(safe, "systemctl") || strings.HasSuffix(risky, "also stops ") {
			t.Errorf("%s: %s", agent.Name, agent.Finding(nil).Next)
		}
	}
}

// FuzzCloudAgentSettings gives the same bytes to every agent as its settings.
func FuzzCloudAgentSettings(f *testing.F) {
	for _, row := range agentSettings {
		if len(row.files) > 0 {
			f.Add(row.files[1])
		}
	}
	f.Fuzz(func(t *testing.T, settings string) {
		m := Machine{Root: t.TempDir(), Limits: DefaultLimits()}
		for _, row := range agentSettings {
			if len(row.files) > 0 && row.want != "unreadable" {
				writeFile(t, m, "/sys/fs/cgroup/system.slice/"+row.unit+".service/cgroup.procs", "", 0o644)
				writeFile(t, m, row.files[0], settings, 0o644)
			}
		}
		found := m.CloudAgents(t.Context())
		if !strings.Contains(settings, "Extensions.Enabled") && (len(found) == 0 || found[0].Name != "waagent") {
			t.Errorf("Azure's agent is missing from %v", found)
		}
	})
}
