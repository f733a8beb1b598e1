package privileges

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/text"
	"pim-ssh/pam/system"
)

// Container images are full of setuid files. Whether those matter depends on who can run them, so a store's name never
// hides a file by itself: the store must also be closed to other users.

// rootStores are where container runtimes that run as root keep their images and mount their containers.
var rootStores = []string{"/var/lib/docker", "/run/docker", "/var/snap/docker", "/var/lib/containers", "/run/containers",
	"/var/lib/containerd", "/run/containerd", "/var/lib/buildkit", "/var/lib/nerdctl", "/var/lib/lxc", "/var/cache/lxc",
	"/var/lib/incus", "/var/lib/lxd", "/var/snap/lxd", "/var/lib/machines", "/var/lib/rancher", "/run/k3s",
	"/var/lib/k0s", "/run/k0s", "/var/snap/microk8s", "/var/lib/kubelet"}

// userStores are the names of directories in which rootless runtimes keep images, wherever the user has put them.
var userStores = []string{"containers", "docker", "containerd", "overlay", "overlay2", "vfs"}

// storeSettings are the files that can move a root store, with a setting that movedStore matches.
var (
	storeSettings = []string{"/etc/docker/daemon.json", "/etc/containers/storage.conf", "/etc/containerd/config.toml"}
	movedStore    = text.LazyRegexp(`(?m)(?:"(?:data|exec)-root"\s*:|^\s*(?:graphroot|runroot|imagestore|root|state)\s*=)\s*["'](/[^"']*)`)
)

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
	groupSize        map[uint32]int // has every local group
	subUIDs, subGIDs idRanges
}

// findStores locates root's stores. A link or a setting cannot make a store of one of tops, such as /root.
func (s *scanner) findStores(accounts []system.Account, tops []string) stores {
	read := func(path string) string {
		content, _, _ := s.readLimited(s.path(path)) // without the file, more is reported and nothing is hidden
		return string(content)
	}
	found := stores{primary: map[uint32]uint32{}, groupSize: map[uint32]int{},
		subUIDs: parseIDRanges(read("/etc/subuid")), subGIDs: parseIDRanges(read("/etc/subgid"))}
	for _, g := range parseGroup(read("/etc/group")) {
		found.groupSize[g.GID] += len(g.Members)
	}
	for _, a := range accounts {
		found.primary[a.UID] = a.GID
		found.groupSize[a.GID]++
	}

	paths := slices.Clone(rootStores)
	for _, file := range storeSettings {
		paths = append(paths, parseMovedStores(read(file))...)
	}
	for _, path := range paths {
		real, err := s.realPath(path)
		if err == nil && !slices.ContainsFunc(tops, func(top string) bool { return isBelowAny(top, []string{real}) }) {
			found.ofRoot = append(found.ofRoot, real)
		}
	}
	return found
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
	return hasNoACL && s.isPrimary(a.UID, a.GID) && (a.GID == 0 || s.groupSize[a.GID] <= 1)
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
	return (a.Mode&unix.S_ISUID != 0 && a.UID != user && (isAccount || !s.subUIDs.has(a.UID))) ||
		(a.Mode&unix.S_ISGID != 0 && !s.isPrimary(user, a.GID) && (isGroup || !s.subGIDs.has(a.GID)))
}

// idRanges are the lines of /etc/subuid or /etc/subgid.
type idRanges []idRange

type idRange struct{ first, count uint32 }

func parseIDRanges(text string) (ranges idRanges) {
	for line := range strings.Lines(text) {
		var r idRange
		_, numbers, _ := strings.Cut(line, ":")
		if _, err := fmt.Sscanf(numbers, "%d:%d", &r.first, &r.count); err == nil {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (ranges idRanges) has(id uint32) bool {
	return slices.ContainsFunc(ranges, func(r idRange) bool { return id >= r.first && id-r.first < r.count })
}
