//go:build root

package privileges

import (
	"encoding/binary"
	"encoding/json/v2"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest/mounttest"
)

func setAccess(t *testing.T, m Machine, path string, mode uint32, uid, gid int) {
	t.Helper()
	must(t, os.Chown(m.path(path), uid, gid))
	must(t, unix.Chmod(m.path(path), mode))
}

func putFile(t *testing.T, m Machine, path string, mode uint32, uid, gid int) {
	t.Helper()
	writeFile(t, m, path, "", 0o644)
	setAccess(t, m, path, mode, uid, gid)
}

// setAttribute sets an extended attribute that consists of 32-bit words.
func setAttribute(t *testing.T, m Machine, path, name string, words ...uint32) {
	t.Helper()
	value, err := binary.Append(nil, binary.LittleEndian, words)
	must(t, err)
	must(t, unix.Setxattr(m.path(path), name, value, 0))
}

// letAliceSearch does what `setfacl -m u:alice:x` does to a directory with mode 0700. Each ACL entry is two words:
// permissions<<16|tag, and an ID.
func letAliceSearch(t *testing.T, m Machine, path string) {
	t.Helper()
	const none = ^uint32(0)
	setAttribute(t, m, path, "system.posix_acl_access", 2, 7<<16|0x01, none, 1<<16|0x02, 1000, 0x04, none, 1<<16|0x10, none, 0x20, none)
}

func changedPaths(t *testing.T, m Machine, before Snapshot) (paths []string) {
	t.Helper()
	after := Scan{Snapshot: takeSnapshot(t, m)}
	for _, c := range after.Since(before) {
		paths = append(paths, c.Subject)
	}
	return append(paths, after.Gaps(before)...)
}

func TestContainerStoreIsSkippedOnlyIfOnlyRootCanEnterIt(t *testing.T) {
	setting := func(path, text string) func(*testing.T, Machine) {
		return func(t *testing.T, m Machine) { writeFile(t, m, path, text, 0o644) }
	}
	link := func(target string) func(*testing.T, Machine) {
		return func(t *testing.T, m Machine) { must(t, os.Symlink(m.path(target), m.path("/var/lib/docker"))) }
	}
	for name, c := range map[string]struct {
		dir      string
		mode     uint32
		uid, gid int
		prepare  func(*testing.T, Machine)
		skipped  bool
	}{
		"Docker":                             {dir: "/var/lib/docker", mode: 0o710, skipped: true},
		"podman":                             {dir: "/var/lib/containers/storage/overlay", mode: 0o700, skipped: true},
		"containerd's mounts":                {dir: "/run/containerd/io.containerd.runtime.v2.task/moby/1", mode: 0o700, skipped: true},
		"LXC":                                {dir: "/var/lib/lxc/web", mode: 0o770, skipped: true},
		"moved by daemon.json":               {dir: "/srv/d", mode: 0o710, prepare: setting("/etc/docker/daemon.json", `{"debug":true,"data-root": "/srv/d"}`), skipped: true},
		"moved by storage.conf":              {dir: "/srv/p/overlay", mode: 0o700, prepare: setting("/etc/containers/storage.conf", "[storage]\ngraphroot = \"/srv/p\"\n"), skipped: true},
		"moved by a link":                    {dir: "/srv/d", mode: 0o710, prepare: link("/srv/d"), skipped: true},
		"userns-remap":                       {dir: "/var/lib/docker", mode: 0o710, gid: 231072, skipped: true},
		"open to a user's subordinate group": {dir: "/var/lib/docker", mode: 0o710, gid: 100000},
		"remapped to a user's group too":     {dir: "/var/lib/docker", mode: 0o710, gid: 231080},
		"open to everybody":                  {dir: "/var/lib/docker", mode: 0o711},
		"open to a group":                    {dir: "/var/lib/docker", mode: 0o710, gid: 990},
		"owned by a user":                    {dir: "/var/lib/docker", mode: 0o700, uid: 1000},
		"opened by an ACL":                   {dir: "/var/lib/docker", mode: 0o700, prepare: func(t *testing.T, m Machine) { letAliceSearch(t, m, "/var/lib/docker") }},
		"a similar name":                     {dir: "/var/lib/docker2", mode: 0o700},
		"a setting in a comment":             {dir: "/srv/p", mode: 0o700, prepare: setting("/etc/containers/storage.conf", "# graphroot = \"/srv/p\"\n")},
		"a link to an open one":              {dir: "/srv/d", mode: 0o755, prepare: link("/srv/d")},
		"a link to /root":                    {dir: "/root", mode: 0o700, prepare: link("/root")},
		"a setting that names /":             {dir: "/root", mode: 0o700, prepare: setting("/etc/docker/daemon.json", `{"data-root":"/"}`)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := testMachine(t)
			installPrograms(t, m, "dockerd", "podman", "containerd", "lxc-start")
			writeFile(t, m, "/etc/subgid", "alice:100000:65536\ndockremap:231072:65536\nalice:231080:1\n", 0o644)
			file := c.dir + "/layer/usr/bin/su"
			putFile(t, m, file, 0o4755, 0, 0)
			setAccess(t, m, c.dir, c.mode, c.uid, c.gid)
			if c.prepare != nil {
				c.prepare(t, m)
			}
			if p := takeSnapshot(t, m); (p.States[file].Kind != setuidFile) != c.skipped || len(p.LeftOut) > 0 {
				t.Errorf("found %+v, left out %q", p.States[file], p.LeftOut)
			}
		})
	}
}

func installPrograms(t *testing.T, m Machine, programs ...string) {
	t.Helper()
	for _, program := range programs {
		writeFile(t, m, "/usr/bin/"+program, "", 0o755)
	}
}

func TestContainerStoreIsSkippedOnlyIfItsRuntimeIsInstalled(t *testing.T) {
	for dir, runtime := range map[string]string{
		"/var/lib/docker":   "/usr/bin/dockerd",
		"/srv/moved":        "/usr/bin/dockerd",
		"/var/lib/kubelet":  "/usr/bin/k3s",
		"/var/lib/machines": "/usr/bin/systemd-nspawn",
		"/var/snap/docker":  "/etc/systemd/system/snap.docker.dockerd.service",
	} {
		m := testMachine(t)
		installPrograms(t, m, "podman")
		writeFile(t, m, "/etc/docker/daemon.json", `{"data-root": "/srv/moved"}`, 0o644)
		before := takeSnapshot(t, m)
		putFile(t, m, dir+"/sh", 0o4755, 0, 0)
		setAccess(t, m, dir, 0o700, 0, 0)
		if got := changedPaths(t, m, before); !slices.Equal(got, []string{dir + "/sh"}) {
			t.Errorf("%s without its runtime: %q", dir, got)
		}
		writeFile(t, m, runtime, "", 0o755)
		if got := changedPaths(t, m, before); !slices.Equal(got, []string{runtime}) {
			t.Errorf("%s with its runtime: %q", dir, got)
		}
	}
}

func TestScanOfRootlessContainersSkipsOnlyFilesOfTheOwnersSubUIDs(t *testing.T) {
	const own, others = 100041, 231072
	for owner, uid := range map[string]int{"alice": 1000, "1000": 1000, "zoe": 5000} {
		m := testMachine(t)
		writeFile(t, m, "/getent", "#!/bin/sh\necho zoe:x:5000:5000::/home/zoe:/bin/sh\n", 0o755) // zoe is in a directory
		m.Platform.Programs.Getent = m.path("/getent")
		for _, file := range []string{"/etc/subuid", "/etc/subgid"} {
			writeFile(t, m, file, owner+":100000:65536\nyann:231072:65536\n", 0o644)
		}
		before := takeSnapshot(t, m)
		const store = "/srv/containers"
		putFile(t, m, store+"/own", 0o6755, own, own)
		putFile(t, m, store+"/uid", 0o4755, others, uid)
		putFile(t, m, store+"/gid", 0o2755, uid, others)
		setAccess(t, m, store, 0o700, uid, uid)
		if got, want := changedPaths(t, m, before), []string{store + "/gid", store + "/uid"}; !slices.Equal(got, want) {
			t.Errorf("in the store of %s: got %q, want %q", owner, got, want)
		}
	}
}

func TestContainerStorageIsNotScannedWhileOnlyRootCanReachIt(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := testMachine(t)
	installPrograms(t, m, "dockerd")
	m.Limits.Files = 100
	before := takeSnapshot(t, m)
	putFile(t, m, "/var/lib/docker/layer/su", 0o4755, 0, 0)
	makeHardLinks(t, m, "/var/lib/docker/other/%d", 1000)
	setAccess(t, m, "/var/lib/docker", 0o710, 0, 0)
	if got := changedPaths(t, m, before); got != nil {
		t.Errorf("closed: %q", got)
	}

	must(t, os.MkdirAll(m.path("/mnt/docker"), 0o755))
	must(t, unix.Mount(m.path("/var/lib/docker/layer"), m.path("/mnt/docker"), "", unix.MS_BIND, ""))
	if got := changedPaths(t, m, before); !slices.Equal(got, []string{"/mnt/docker/su"}) {
		t.Errorf("mounted: %q", got)
	}
	must(t, unix.Unmount(m.path("/mnt/docker"), 0))

	m.Limits = DefaultLimits()
	before = takeSnapshot(t, m)
	setAccess(t, m, "/var/lib/docker", 0o755, 0, 0)
	if got := changedPaths(t, m, before); !slices.Equal(got, []string{"/var/lib/docker/layer/su"}) {
		t.Errorf("opened: %q", got)
	}
}

func TestFileInRootlessContainerIsReportedOnlyIfItRaisesPrivileges(t *testing.T) {
	const alice, subordinate, capSetuid = 1000, 100041, 1 << unix.CAP_SETUID
	for name, c := range map[string]struct {
		store    string
		mode     uint32
		gid      int
		isClosed bool
	}{
		"podman":          {"/home/alice/.local/share/containers", 0o700, alice, true},
		"Docker":          {"/home/alice/.local/share/docker", 0o710, alice, true},
		"moved":           {"/srv/alice/overlay", 0o700, alice, true},
		"opened":          {"/home/alice/.local/share/containers", 0o755, alice, false},
		"open to a group": {"/home/alice/.local/share/docker", 0o710, 990, false},
		"no store":        {"/home/alice/private", 0o700, alice, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := testMachine(t)
			writeFile(t, m, "/etc/subuid", "alice:100000:65536\nalice:0:200\n", 0o644)
			writeFile(t, m, "/etc/subgid", "alice:100000:65536\nalice:990:1\n", 0o644)
			before := takeSnapshot(t, m)
			dir := c.store + "/layer/"
			for n := range 2 * maxSetuid {
				putFile(t, m, fmt.Sprint(dir, "image-su", n), 0o4755, alice, alice)
			}
			putFile(t, m, dir+"image-chage", 0o2755, alice, subordinate)
			putFile(t, m, dir+"image-other", 0o6755, subordinate, alice)
			putFile(t, m, dir+"image-ping", 0o755, alice, alice)
			setAttribute(t, m, dir+"image-ping", "security.capability", 3<<24|1, capSetuid, 0, 0, 0, alice)

			putFile(t, m, dir+"root", 0o4755, 0, subordinate)
			putFile(t, m, dir+"postgres", 0o4755, 110, alice)
			putFile(t, m, dir+"directory-user", 0o4755, 5000, alice)
			putFile(t, m, dir+"group", 0o2755, alice, 990)
			putFile(t, m, dir+"capability", 0o4755, alice, subordinate)
			setAttribute(t, m, dir+"capability", "security.capability", 2<<24|1, capSetuid, 0, 0, 0)
			must(t, unix.Mknod(m.path(dir+"device"), unix.S_IFCHR, int(unix.Mkdev(1, 3))))
			setAccess(t, m, c.store, c.mode, alice, c.gid)

			want := []string{dir + "capability", dir + "device", dir + "directory-user", dir + "group", dir + "postgres", dir + "root"}
			got := changedPaths(t, m, before)
			if !c.isClosed {
				want = append(want, dir+"image-su0", dir+"image-chage", dir+"image-other", dir+"image-ping")
				if slices.ContainsFunc(want, func(path string) bool { return !slices.Contains(got, path) }) {
					t.Errorf("got %q, want at least %q", got, want)
				}
			} else if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

const (
	containerID = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	transient   = "/run/systemd/transient/"
	healthUnit  = transient + containerID + "-5a2f0c9e11d3b7a4"
	unitHeader  = "# This is a transient unit file, created programmatically via the systemd API. Do not edit.\n" +
		"[Unit]\nDescription=[systemd-run] /usr/bin/podman healthcheck run " + containerID + "\n\n"
	healthService = unitHeader + "[Service]\nLogLevelMax=notice\nEnvironment=\"PATH=/usr/local/sbin:/usr/bin:/sbin\"\n" +
		"ExecStart=\nExecStart=\"/usr/bin/podman\" \"healthcheck\" \"run\" \"" + containerID + "\"\n"
	healthTimer = unitHeader + "[Timer]\nOnUnitInactiveSec=30s\nAccuracySec=1s\nRemainAfterElapse=no\n"
)

var runtimesOwnFiles = map[string]string{
	healthUnit + ".service": healthService,
	healthUnit + ".timer":   healthTimer,
	transient + "docker-" + containerID + ".scope.d/50-DeviceAllow.conf": "[Scope]\nDeviceAllow=\n",
	transient + "machine-libpod_pod_" + containerID + ".slice":           "[Unit]\nWants=machine.slice\n",
	transient + "kubepods-burstable.slice.d/50-CPUWeight.conf":           "[Slice]\nCPUWeight=4\n",
	"/etc/containers/networks/web.json":                                  "{}",
	"/etc/containers/networks/netavark.lock":                             "",
	"/etc/cni/net.d/cni.lock":                                            "",
	"/etc/docker/key.json":                                               "{}",
}

var runtimesConfiguration = map[string]Kind{
	"/etc/containers/systemd/web.container":                  "unit",
	"/run/containers/systemd/web.container":                  "unit",
	"/usr/share/containers/systemd/web.container":            "unit",
	"/home/postgres/.config/containers/systemd/db.container": startFile,
	"/var/lib/rancher/k3s/server/manifests/job.yaml":         "unit",
	"/etc/kubernetes/manifests/pod.lock":                     "unit",
	"/etc/containers/containers.conf":                        "root's hook",
	"/usr/share/containers/oci/hooks.d/hook.json":            "root's hook",
	"/etc/docker/daemon.json":                                "root's hook",
	"/etc/containerd/config.toml":                            "root's hook",
	"/etc/cni/net.d/10-plugin.conflist":                      "root's hook",
	"/etc/rancher/k3s/config.yaml":                           "root's hook",
}

func TestContainerRuntimeConfigIsWatchedButNotItsGeneratedFiles(t *testing.T) {
	m := testMachine(t)
	must(t, os.MkdirAll(m.path(transient), 0o755))
	before := takeSnapshot(t, m)
	for path, text := range runtimesOwnFiles {
		writeFile(t, m, path, text, 0o644)
	}
	if got := changedPaths(t, m, before); got != nil {
		t.Errorf("%q", got)
	}

	setAccess(t, m, "/etc/docker", 0o777, 0, 0)
	if got := changedPaths(t, m, before); !slices.Equal(got, []string{"/etc/docker"}) {
		t.Errorf("with a directory that all can write: %q", got)
	}
	for path, kind := range runtimesConfiguration {
		writeFile(t, m, path, "", 0o644)
		if got := changedPaths(t, m, before); !slices.Contains(got, path) || takeSnapshot(t, m).States[path].Kind != kind {
			t.Errorf("want %s as %s: %q", path, kind, got)
		}
	}
}

func TestTransientUnitWithHarmlessNameIsStillReported(t *testing.T) {
	for name, c := range map[string]struct{ path, text string }{
		"another program":         {healthUnit + ".service", strings.Replace(healthService, `"/usr/bin/podman"`, `"/tmp/podman"`, 1)},
		"another subcommand":      {healthUnit + ".service", strings.Replace(healthService, `"healthcheck" `, "", 1)},
		"a second command":        {healthUnit + ".service", healthService + "ExecStartPost=/bin/id\n"},
		"an unfinished last line": {healthUnit + ".service", healthService + "ExecStartPost=/bin/id"},
		"a carriage return":       {healthUnit + ".service", healthService + "LogLevelMax=notice\rExecStartPost=/bin/id\n"},
		"a preloaded library":     {healthUnit + ".service", healthService + "Environment=\"LD_PRELOAD=/tmp/x\"\n"},
		"a search path in /tmp":   {healthUnit + ".service", strings.Replace(healthService, ":/sbin", ":/usr/../tmp", 1)},
		"a timer for other units": {healthUnit + ".timer", healthTimer + "Unit=debug-shell.service\n"},
		"a scope's dependency":    {transient + "docker-.scope.d/50-x.conf", "[Unit]\nWants=debug-shell.service\n"},
		"a service like a scope":  {transient + "libpod-" + containerID + ".service", "[Service]\nExecStart=/bin/id\n"},
	} {
		m := testMachine(t)
		writeFile(t, m, c.path, c.text, 0o644)
		if takeSnapshot(t, m).States[c.path].Kind != "unit" {
			t.Errorf("%s is not reported", name)
		}
	}
}

// releasedSnapshot has the fields that 0.6.0 accepts in a saved snapshot.
type releasedSnapshot struct {
	At      string `json:"at"`
	Entries map[string]struct {
		K string `json:"k"`
		M string `json:"m"`
		D string `json:"d,omitempty"`
	} `json:"entries"`
	LeftOut []string `json:"left_out"`
	Homes   []string `json:"homes"`
	Skipped []string `json:"skipped"`
}

func TestScanSavedByAnOlderAgentCausesNoFalseReportsOfChanges(t *testing.T) {
	m := testMachine(t)
	must(t, os.MkdirAll(m.path(transient), 0o755))
	released := takeSnapshot(t, m)
	delete(released.States, knowsContainers)
	released.LeftOut = []string{"more than 10 setuid files of 1000:1000"}
	for path, kind := range map[string]Kind{"/var/lib/docker/layer/su": setuidFile, healthUnit + ".timer": "unit",
		"/home/alice/.local/share/containers/ping": capabilityFile} {
		released.States[path] = State{Kind: kind, Mark: "m"}
	}
	for path := range runtimesConfiguration {
		writeFile(t, m, path, "", 0o644)
	}
	if got := changedPaths(t, m, released); got != nil {
		t.Errorf("%q", got)
	}

	putFile(t, m, "/tmp/sh", 0o4755, 0, 0)
	writeFile(t, m, transient+"new.service", "", 0o644)
	if got := changedPaths(t, m, released); !slices.Equal(got, []string{transient + "new.service", "/tmp/sh"}) {
		t.Errorf("real changes: %q", got)
	}
	released.LeftOut = []string{"the scan stopped after 600001 files: it reached its limit of files or time"}
	if got := changedPaths(t, m, released); !slices.Equal(got, []string{transient + "new.service", "unknown: before: " + released.LeftOut[0]}) {
		t.Errorf("after a scan that stopped: %q", got)
	}

	m.Limits.Files = 1
	saved, err := json.Marshal(takeSnapshot(t, m))
	must(t, err)
	must(t, statement.DecodeStrict(saved, new(releasedSnapshot)))
}
