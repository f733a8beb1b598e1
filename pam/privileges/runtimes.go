package privileges

import (
	"io/fs"
	"strings"

	"pim-ssh/broker/lib/text"
)

// containerUnits start containers at boot. containerSettings can make a runtime run a program as root.
var (
	containerUnits = []string{"/etc/containers/systemd", "/run/containers/systemd", "/usr/share/containers/systemd",
		"/etc/kubernetes/manifests", "/var/lib/rancher/*/server/manifests", "/var/lib/rancher/*/agent/pod-manifests",
		"/var/lib/k0s/manifests"}
	containerSettings = []string{"/etc/containers", "/usr/share/containers", "/usr/libexec/oci/hooks.d", "/etc/docker",
		"/etc/containerd", "/etc/crio", "/etc/cni", "/etc/cdi", "/etc/rancher", "/etc/k0s", "/etc/lxc"}
)

// homeQuadlets is where podman looks for a user's own units.
const homeQuadlets = ".config/containers/systemd"

var (
	// runtimeData matches files that runtimes write for themselves, and that start no program.
	runtimeData = text.LazyRegexp(`^(/etc/(containers/networks/[^/]+\.(json|lock)|cni/net\.d/[^/]+\.lock|docker/key\.json)|` +
		`/run/systemd/transient/(kubepods|machine-libpod)[^/]*\.slice(\.d)?)$`)
	// resourceLimits matches the drop-ins in which systemd saves the limits of a container or pod. Scopes and slices run
	// nothing, but a [Unit] section could make them start another unit.
	resourceLimits = text.LazyRegexp(`^/run/systemd/transient/[^/]+\.(scope|slice)\.d/[^/]+$`)
	// healthCheck matches the timer and service with which podman checks a container. healthCheckText matches them only
	// if they do nothing else.
	healthCheck     = text.LazyRegexp(`^/run/systemd/transient/[0-9a-f]{64}(-startup)?(-[0-9a-f]+)?\.(service|timer)$`)
	healthCheckText = text.LazyRegexp(`^((|\[(Unit|Service|Timer)\]|` +
		`(#|(Description|LogLevelMax|StartLimitInterval\w*|OnUnitInactiveSec|AccuracySec|RemainAfterElapse)=)[ -~]*|` +
		`Environment="?PATH=(:?/(usr|s?bin|snap|opt|root)(/\.?[\w-]+)*)+"?|` +
		`ExecStart=("?/usr(/local)?/bin/podman"?( "?(healthcheck"? "?run|--log-level=\w+|--ignore-result|[0-9a-f]{64})"?)+)?)\n)+$`)
)

// isRuntimesOwn reports whether a container runtime creates this file or directory by itself in ordinary use.
func (s *scanner) isRuntimesOwn(path string, entry fs.DirEntry) bool {
	name := s.machinePath(path)
	isData := runtimeData().MatchString(name) || (entry.IsDir() && isBelowAny(name, containerSettings))
	isLimits := resourceLimits().MatchString(name)
	if !isData && !isLimits && !healthCheck().MatchString(name) {
		return false
	}
	if info, err := entry.Info(); err != nil || accessOf(info).isWritableBeyondRoot() { // a link has mode 0777
		return false
	}
	if isData {
		return true
	}
	content, _, err := s.readLimited(path)
	return err == nil && ((isLimits && !strings.Contains(string(content), "[Unit]")) || healthCheckText().Match(content))
}
