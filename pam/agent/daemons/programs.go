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
	for _, dir := range []string{"/usr/bin/", "/usr/sbin/", "/usr/local/bin/", "/usr/local/sbin/"} {
		for name := range strings.FieldsSeq(names) {
			paths = append(paths, dir+name)
		}
	}
	// The files in /snap/bin are all links to snap itself, which apt runs too.
	const inSnaps = "docker/current/bin/docker lxd/current/bin/lxc kubectl/current/kubectl microk8s/current/kubectl helm/current/helm"
	for name := range strings.FieldsSeq(inSnaps) {
		paths = append(paths, "/snap/"+name)
	}
	return paths
}

// IsPodmanHelper reports whether a process is a container's monitor, or the pause process of rootless podman. It goes
// by the process's name, which can be faked, so use it only for messages.
func IsPodmanHelper(p system.Stat) bool {
	return slices.Contains([]string{"conmon", "catatonit", "podman pause"}, p.Name)
}
