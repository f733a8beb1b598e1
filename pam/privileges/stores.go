package privileges

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// Container images are full of setuid files. Whether those matter depends on who can run them, so a store's name never
// hides a file by itself: the store must also be closed to other users, and root's must belong to an installed runtime.

// rootRuntimes says where container runtimes that run as root keep their images and mount their containers.
var rootRuntimes = []struct {
	files    []string // a program or a snap's unit, which shows that the runtime is installed; the scan watches both
	stores   []string
	settings string // a file that can move a store, with a setting that movedStore matches
}{
	{[]string{"dockerd"}, []string{"/var/lib/docker", "/run/docker"}, "/etc/docker/daemon.json"},
	{[]string{"podman", "buildah", "crio"}, []string{"/var/lib/containers", "/run/containers"}, "/etc/containers/storage.conf"},
	{[]string{"containerd"}, []string{"/var/lib/containerd", "/run/containerd", "/var/lib/nerdctl"}, "/etc/containerd/config.toml"},
	{[]string{"buildkitd"}, []string{"/var/lib/buildkit"}, ""},
	{[]string{"lxc-start"}, []string{"/var/lib/lxc", "/var/cache/lxc"}, ""},
	{[]string{"incus"}, []string{"/var/lib/incus"}, ""},
	{[]string{"lxd", "snap.lxd.daemon.service"}, []string{"/var/lib/lxd", "/var/snap/lxd"}, ""},
	{[]string{"systemd-nspawn"}, []string{"/var/lib/machines"}, ""},
	{[]string{"snap.docker.dockerd.service"}, []string{"/var/snap/docker"}, ""},
	{[]string{"kubelet", "k3s", "rke2", "k0s", "snap.microk8s.daemon-containerd.service"},
		[]string{"/var/lib/kubelet", "/run/containerd", "/var/lib/rancher", "/run/k3s", "/var/lib/k0s", "/run/k0s", "/var/snap/microk8s"}, ""},
}

// userStores are the names of directories in which rootless runtimes keep images, wherever the user has put them.
var userStores = []string{"containers", "docker", "containerd", "overlay", "overlay2", "vfs"}

var movedStore = text.LazyRegexp(`(?m)(?:"(?:data|exec)-root"\s*:|^\s*(?:graphroot|runroot|imagestore|root|state)\s*=)\s*["'](/[^"']*)`)

func parseMovedStores(settings string) (paths []string) {
	for _, match := range movedStore().FindAllStringSubmatch(settings, -1) {
		paths = append(paths, filepath.Clean(match[1]))
	}
	return paths
}

// zone says who can reach a directory's files.
type zone struct {
	inPath  bool   // below a directory of root's search path
	user    uint32 // if not 0, nobody else but root can
	inStore bool   // below a directory that is named like one of userStores
}

// stores tells which files in container stores can give privileges on the host.
type stores struct {
	ofRoot           []string // with Machine.Root, and with links resolved
	primary          map[uint32]uint32
	names            map[uint32]statement.Account // has every user with subordinate ids
	groupSize        map[uint32]int               // has every local group
	subUIDs, subGIDs idRanges
}

// findStores locates root's stores. A link or a setting cannot make a store of one of tops, such as /root.
func (s *scanner) findStores(ctx context.Context, accounts system.Passwd, tops []string) stores {
	read := func(path string) string {
		content, _, _ := s.readLimited(s.path(path)) // without the file, more is reported and nothing is hidden
		return string(content)
	}
	found := stores{primary: map[uint32]uint32{}, groupSize: map[uint32]int{}, names: map[uint32]statement.Account{},
		subUIDs: parseIDRanges(read("/etc/subuid")), subGIDs: parseIDRanges(read("/etc/subgid"))}
	for _, g := range parseGroup(read("/etc/group")) {
		found.groupSize[g.GID] += len(g.Members)
	}
	for _, a := range accounts {
		found.primary[a.UID] = a.GID
		found.groupSize[a.GID]++
	}

	var remote []statement.Account
	for _, r := range slices.Concat(found.subUIDs, found.subGIDs) {
		if _, isLocal := accounts.Find(string(r.owner)); !isLocal {
			remote = append(remote, r.owner)
		}
	}
	inDirectory, _ := system.Getent(s.Platform.Programs.Getent).Accounts(ctx, remote) // without them, more is reported
	for _, a := range slices.Concat(inDirectory, accounts) {
		found.names[a.UID] = statement.Account(a.Name)
	}

	var paths []string
	for _, runtime := range rootRuntimes {
		if slices.ContainsFunc(runtime.files, s.isInstalled) {
			paths = slices.Concat(paths, runtime.stores, parseMovedStores(read(runtime.settings)))
		}
	}
	for _, path := range paths {
		real, err := s.realPath(path)
		if err == nil && !slices.ContainsFunc(tops, func(top string) bool { return isBelowAny(top, []string{real}) }) {
			found.ofRoot = append(found.ofRoot, real)
		}
	}
	return found
}

func (s *scanner) isInstalled(file string) bool {
	return slices.ContainsFunc(append([]string{"/etc/systemd/system", "/opt/bin", "/opt/rke2/bin"}, programDirs...), func(dir string) bool {
		_, err := s.realPath(dir + "/" + file)
		return err == nil
	})
}

// enter updates the zone for a directory, and reports whether the directory must be searched.
func (s stores) enter(path string, info fs.FileInfo, in *zone) bool {
	owner := accessOf(info).UID
	if owner == 0 && isBelowAny(path, s.ofRoot) && s.isClosed(path, info) {
		return false
	}
	if owner != 0 && in.user == 0 && s.isClosed(path, info) {
		in.user = owner
	}
	in.inStore = in.inStore || slices.Contains(userStores, info.Name())
	return true
}

// isClosed reports whether only its owner and root can search a directory.
func (s stores) isClosed(path string, info fs.FileInfo) bool {
	a := accessOf(info)
	if a.Mode&0o011 != 0o010 { // with an ACL, the group's bits limit all its entries
		return a.Mode&0o011 == 0
	}
	_, err := unix.Lgetxattr(path, "system.posix_acl_access", nil)
	hasNoACL := errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP)
	isOwners := s.isPrimary(a.UID, a.GID) && (a.GID == 0 || s.groupSize[a.GID] <= 1)
	// With userns-remap, Docker opens its store to its containers' root group, which nobody on the host is in.
	isRemapped := s.groupSize[a.GID] == 0 && slices.Equal(s.subGIDs.ownersOf(a.GID), []statement.Account{"dockremap"})
	return hasNoACL && (isOwners || isRemapped)
}

// isPrimary reports whether gid is a user's primary group. For a user from a directory service, it assumes a group with
// the user's own number.
func (s stores) isPrimary(uid, gid uint32) bool {
	if primary, isLocal := s.primary[uid]; isLocal {
		return gid == primary
	}
	_, isLocal := s.groupSize[gid]
	return gid == uid && !isLocal
}

// givesOtherID reports whether a setuid or setgid file gives a user more than their own and subordinate ids.
func (s stores) givesOtherID(a Access, user uint32) bool {
	_, isAccount := s.primary[a.UID]
	_, isGroup := s.groupSize[a.GID]
	isUser := func(owner statement.Account) bool { return owner == s.names[user] || string(owner) == fmt.Sprint(user) }
	return (a.Mode&unix.S_ISUID != 0 && a.UID != user && (isAccount || !slices.ContainsFunc(s.subUIDs.ownersOf(a.UID), isUser))) ||
		(a.Mode&unix.S_ISGID != 0 && !s.isPrimary(user, a.GID) && (isGroup || !slices.ContainsFunc(s.subGIDs.ownersOf(a.GID), isUser)))
}

// idRanges are the lines of /etc/subuid or /etc/subgid.
type idRanges []idRange

type idRange struct {
	owner        statement.Account // a name or a uid
	first, count uint32
}

func parseIDRanges(text string) (ranges idRanges) {
	for line := range strings.Lines(text) {
		owner, numbers, _ := strings.Cut(line, ":")
		r := idRange{owner: statement.Account(owner)}
		if _, err := fmt.Sscanf(numbers, "%d:%d", &r.first, &r.count); err == nil {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (ranges idRanges) ownersOf(id uint32) (owners []statement.Account) {
	for _, r := range ranges {
		if id >= r.first && id-r.first < r.count {
			owners = append(owners, r.owner)
		}
	}
	return owners
}
