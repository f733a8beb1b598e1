//go:build root

package privileges

import (
	"os"
	"strings"
	"testing"
)

func TestCloudAgentsAreFoundByTheirUnits(t *testing.T) {
	const running, enabled = "/sys/fs/cgroup/", "/etc/systemd/system/multi-user.target.wants/"
	for path, want := range map[string]string{
		running + "system.slice/amazon-ssm-agent.service/cgroup.procs":                                  "amazon-ssm-agent",
		running + "system.slice/snap.amazon-ssm-agent.amazon-ssm-agent.service/cgroup.procs":            "amazon-ssm-agent",
		running + "azure.slice/walinuxagent.service/cgroup.procs":                                       "waagent",
		running + "azure.slice/waagent.service/cgroup.procs":                                            "waagent", // masking does not stop it
		running + "user.slice/user-1000.slice/user@1000.service/app.slice/waagent.service/cgroup.procs": "",
		enabled + "google-startup-scripts.service":                                                      "google-guest-agent",
		enabled + "google-osconfig-agent.service":                                                       "google-osconfig-agent",
		enabled + "waagent.service":                                                                     "", // it is masked
		"/etc/systemd/system/amazon-ssm-agent.service":                                                  "", // it is only installed
	} {
		m := Machine{Root: t.TempDir()}
		must(t, os.MkdirAll(m.path(enabled), 0o755))
		must(t, os.Symlink(os.DevNull, m.path("/etc/systemd/system/waagent.service")))
		writeFile(t, m, path, "", 0o644)
		got := ""
		for _, agent := range m.CloudAgents() {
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
