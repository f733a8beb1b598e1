package privileges

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/hostprivileges"
	"pim-ssh/pam/doctor/finding"
)

// CloudAgent is a program through which a cloud's API runs commands as root.
type CloudAgent struct {
	Name        string // the name by which host.yaml can accept this cloud agent
	Service     string
	Permissions string // the main cloud IAM permissions that allow running commands as root through it
	units       []string
}

var cloudAgents = []CloudAgent{
	{"amazon-ssm-agent", "AWS Systems Manager", "ssm:SendCommand and ssm:StartSession",
		[]string{"amazon-ssm-agent", "snap.amazon-ssm-agent.amazon-ssm-agent"}},
	{"waagent", "Azure Run Command", "Microsoft.Compute/virtualMachines/runCommand/action, runCommands/write and extensions/write",
		[]string{"waagent", "walinuxagent"}},
	{"google-guest-agent", "Google's startup scripts", "compute.instances.setMetadata and compute.projects.setCommonInstanceMetadata",
		[]string{"google-guest-agent", "google-guest-agent-manager", "google-startup-scripts", "google-shutdown-scripts"}},
	{"google-osconfig-agent", "Google's VM Manager", "osconfig.patchJobs.exec and osconfig.patchDeployments.create",
		[]string{"google-osconfig-agent"}},
}

// CloudAgents returns the cloud agents that run on this machine or start at boot. It goes by systemd's units, because
// any user can choose the name of a process, and a startup script leaves no process behind.
func (m Machine) CloudAgents() (found []CloudAgent) {
	for _, a := range cloudAgents {
		a.units = slices.DeleteFunc(slices.Clone(a.units), func(unit string) bool { return !m.isRunningOrEnabled(unit) })
		if len(a.units) > 0 {
			found = append(found, a)
		}
	}
	return found
}

func (m Machine) isRunningOrEnabled(service string) bool {
	unit := service + ".service"
	running, _ := filepath.Glob(m.path("/sys/fs/cgroup/*.slice/" + unit)) // the patterns are valid
	enabled, _ := filepath.Glob(m.path("/etc/systemd/system/*.wants/" + unit))
	target, _ := os.Readlink(m.path("/etc/systemd/system/" + unit)) // a masked unit is a link
	return len(running) > 0 || (len(enabled) > 0 && target != os.DevNull)
}

// Finding returns the doctor finding that warns about this cloud agent. The finding is marked as accepted if its name
// is in accept, the list of accepted findings from host.yaml.
func (a CloudAgent) Finding(accept []string) finding.Finding {
	f := finding.New(finding.CloudAgent, a.Name, a.Service+" can run commands as root without sshd, PAM or sudo",
		"systemctl disable --now "+strings.Join(a.units, " ")+", or take away the cloud permissions that use it, such as "+a.Permissions)
	f.Accepted = slices.Contains(accept, f.Name())
	return f
}

func (c *collector) addCloudAgents() {
	for _, a := range c.CloudAgents() {
		f := a.Finding(c.Accept)
		kind := hostprivileges.KindCloudAgent
		if f.Accepted {
			kind = hostprivileges.KindAcceptedAgent
		}
		c.add(hostprivileges.Privilege{Kind: kind, Subject: a.Name, Detail: f.What})
	}
}
