package daemons

import (
	"slices"
	"strings"

	"pim-ssh/pam/system"
)

// ContainerClients returns the usual paths of the programs that have a container runtime do work. That work runs
// outside the session.
func ContainerClients() (paths []string) {
	const names = "docker docker-compose podman podman-remote ctr nerdctl crictl kubectl oc helm k3s k0s microk8s " +
		"lxc lxc-attach lxc-start lxc-execute incus machinectl systemd-nspawn"
	for _, dir := range []string{"/usr/bin/", "/usr/sbin/", "/usr/local/bin/", "/usr/local/sbin/", "/snap/bin/"} {
		for name := range strings.FieldsSeq(names) {
			paths = append(paths, dir+name)
		}
	}
	return paths
}

// The functions below go by a process's name. That can be faked, so use them only for messages.

// UsesDpkg reports whether a process is one of Debian's package managers.
func UsesDpkg(p system.Stat) bool {
	return slices.Contains([]string{"dpkg", "apt", "apt-get", "aptitude", "unattended-upgr"}, p.Name)
}

// UsesRPM reports whether a process is one of the RHEL family's package managers.
func UsesRPM(p system.Stat) bool {
	return slices.Contains([]string{"rpm", "dnf", "dnf-3", "dnf5", "microdnf", "yum"}, p.Name)
}

// IsPodmanHelper reports whether a process is a container's monitor, or the pause process of rootless podman.
func IsPodmanHelper(p system.Stat) bool {
	return slices.Contains([]string{"conmon", "catatonit", "podman pause"}, p.Name)
}
