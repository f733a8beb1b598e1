package privileges

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/finding"
)

// CloudAgent is a daemon through which a cloud, a hypervisor or another remote service gives root on this machine.
type CloudAgent struct {
	Name string // the name by which host.yaml can accept this agent

	what      string // never reword it, because brokers raise an alert for a standing privilege whose text is new
	control   string // completes "limit who": the permissions, outside this machine, that give root through the agent
	turnOff   string // the command that turns it off; by default, one that disables the units
	alsoStops string // what else is lost by turning it off
	units     []string
	// isOff reports whether the agent's configuration keeps it from giving root. If it is nil, the agent always does.
	isOff func(context.Context, Machine) (bool, error)
}

// SSMAgent is the name of the agent of AWS Systems Manager.
const SSMAgent = "amazon-ssm-agent"

const runsAsRoot = " can run commands as root without sshd, PAM or sudo"

var cloudAgents = []CloudAgent{{
	Name:      SSMAgent,
	what:      "AWS Systems Manager" + runsAsRoot,
	control:   "has permissions such as ssm:SendCommand and ssm:StartSession",
	alsoStops: "Session Manager and all ssh through it, break-glass included",
	units:     []string{"amazon-ssm-agent", "snap.amazon-ssm-agent.amazon-ssm-agent"},
}, {
	Name:      "waagent",
	what:      "Azure Run Command" + runsAsRoot,
	control:   "has permissions such as Microsoft.Compute/virtualMachines/runCommand/action, runCommands/write and extensions/write",
	alsoStops: "Azure's backups, password resets and all other VM extensions",
	units:     []string{"waagent", "walinuxagent"},
	isOff:     azureExtensionsAreOff,
}, {
	Name:      "azure-arc",
	what:      "Azure Arc" + runsAsRoot,
	control:   "has permissions such as Microsoft.HybridCompute/machines/runCommands/write and extensions/write",
	alsoStops: "Azure's updates, machine configuration and the management of all extensions",
	units:     []string{"extd", "gcad"},
}, {
	Name:    "google-guest-agent",
	what:    "Google's startup scripts" + runsAsRoot,
	control: "has permissions such as compute.instances.setMetadata and compute.projects.setCommonInstanceMetadata",
	alsoStops: "Google's forwarded routes (load balancers and alias IPs) and updates to the ssh keys from metadata, " +
		"and may run the shutdown script",
	units: []string{"google-guest-agent", "google-guest-agent-manager", "google-guest-compat-manager",
		"google-startup-scripts", "google-shutdown-scripts"},
}, {
	Name:      "google-osconfig-agent",
	what:      "Google's VM Manager" + runsAsRoot,
	control:   "has permissions such as osconfig.patchJobs.exec and osconfig.patchDeployments.create",
	alsoStops: "Google's patching, OS policies and inventory",
	units:     []string{"google-osconfig-agent"},
}, {
	Name:    "tailscale-ssh",
	what:    "Tailscale SSH can log users in as root without sshd or sudo",
	control: "the ssh rules of your tailnet's policy let in",
	turnOff: "tailscale set --ssh=false",
	alsoStops: "all sessions through Tailscale SSH, perhaps your own, so first check that sshd lets you in " +
		"(if remote configuration is on, add --remote-config=false)",
	units: []string{"tailscaled"},
	isOff: tailscaleSSHIsOff,
}, {
	Name:      "teleport",
	what:      "Teleport can log users in as root without sshd or sudo",
	control:   "has a Teleport role with logins on this host",
	alsoStops: "all sessions through Teleport, perhaps your own, and any other Teleport service on this host",
	units:     []string{"teleport"},
	isOff:     teleportSSHIsOff,
}, {
	Name:      "salt-minion",
	what:      "The Salt master" + runsAsRoot,
	control:   "can publish commands on the Salt master",
	alsoStops: "all of Salt's states and scheduled jobs on this host",
	units:     []string{"salt-minion"},
}, {
	Name:      "landscape-client",
	what:      "Landscape" + runsAsRoot,
	control:   "can manage this computer's scripts, packages and users in Landscape",
	alsoStops: "Landscape's updates and monitoring",
	units:     []string{"landscape-client"},
	isOff:     landscapeOnlyMonitors,
}, {
	Name:      "qemu-guest-agent",
	what:      "The hypervisor can run commands as root, or set root's password, through the QEMU guest agent",
	control:   "can manage this VM at the hypervisor or hosting provider",
	turnOff:   "systemctl mask --now qemu-guest-agent", // udev would start a unit that is only disabled
	alsoStops: "the provider's password resets, and the freezing of file systems for snapshots and backups",
	units:     []string{"qemu-guest-agent"},
}}

// CloudAgents returns the agents that run on this machine or start at boot, and can give root. It goes by systemd's
// units, because any user can choose the name of a process, and a startup script leaves no process behind. An agent
// whose settings cannot be read is included.
func (m Machine) CloudAgents(ctx context.Context) (found []CloudAgent) {
	for _, a := range cloudAgents {
		a.units = lists.Keep(a.units, m.isRunningOrEnabled)
		if len(a.units) == 0 {
			continue
		}
		if a.isOff != nil {
			isOff, err := a.isOff(ctx, m)
			if err != nil {
				a.what += ", unless its settings, which cannot be read, turn that off"
			} else if isOff {
				continue
			}
		}
		found = append(found, a)
	}
	return found
}

func (m Machine) isRunningOrEnabled(service string) bool {
	unit := service + ".service"
	running, _ := filepath.Glob(m.path("/sys/fs/cgroup/*.slice/" + unit)) // the patterns are valid
	enabled, _ := filepath.Glob(m.path("/etc/systemd/system/*.wants/" + unit))
	// A unit that a device wants is running if the device exists. RHEL enables the QEMU guest agent so on any machine.
	enabled = slices.DeleteFunc(enabled, func(link string) bool { return strings.Contains(link, ".device.wants/") })
	target, _ := os.Readlink(m.path("/etc/systemd/system/" + unit)) // a masked unit is a link
	return len(running) > 0 || (len(enabled) > 0 && target != os.DevNull)
}

// Finding returns the doctor finding that warns about this agent. The finding is marked as accepted if its name is in
// accept, the list of accepted findings from host.yaml.
func (a CloudAgent) Finding(accept []string) finding.Finding {
	turnOff := cmp.Or(a.turnOff, "systemctl disable --now "+strings.Join(a.units, " "))
	f := finding.New(finding.CloudAgent, a.Name, a.what,
		"limit who "+a.control+", and accept this finding; or turn it off ("+turnOff+"), which also stops "+a.alsoStops)
	f.Accepted = slices.Contains(accept, f.Name())
	return f
}

func (c *collector) addCloudAgents(ctx context.Context) {
	for _, a := range c.CloudAgents(ctx) {
		f := a.Finding(c.Accept)
		kind := hostprivileges.KindCloudAgent
		if f.Accepted {
			kind = hostprivileges.KindAcceptedAgent
		}
		c.add(hostprivileges.Privilege{Kind: kind, Subject: a.Name, Detail: f.What})
	}
}
