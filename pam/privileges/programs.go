package privileges

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
)

// foreignFileSystems are the network, FUSE and pseudo file systems, which are not searched for programs.
var foreignFileSystems = map[int64]bool{
	unix.NFS_SUPER_MAGIC: true, unix.SMB_SUPER_MAGIC: true, unix.CIFS_SUPER_MAGIC: true, unix.SMB2_SUPER_MAGIC: true,
	unix.FUSE_SUPER_MAGIC: true, unix.AFS_SUPER_MAGIC: true,
	unix.CEPH_SUPER_MAGIC: true, unix.V9FS_MAGIC: true, unix.PROC_SUPER_MAGIC: true, unix.SYSFS_MAGIC: true,
	unix.CGROUP2_SUPER_MAGIC: true, unix.CGROUP_SUPER_MAGIC: true,
	unix.SECURITYFS_MAGIC: true, unix.DEBUGFS_MAGIC: true, unix.TRACEFS_MAGIC: true, unix.BPF_FS_MAGIC: true,
	unix.DEVPTS_SUPER_MAGIC: true, unix.AUTOFS_SUPER_MAGIC: true,
}

// programs finds setuid and setgid files, files with capabilities, device nodes, and every program in root's search
// path.
func (s *scanner) programs(ctx context.Context, accounts []system.Account) {
	var tops []string
	inPath := map[string]bool{}
	for _, top := range slices.Concat(programDirs, setuidDirs) {
		if real, err := s.realPath(top); err == nil && !slices.Contains(tops, real) {
			tops = append(tops, real)
			inPath[real] = slices.Contains(programDirs, top)
		}
	}

	stores := s.findStores(ctx, accounts, tops)
	entered := map[string]bool{}
	w := walk{s, func(path string, entry fs.DirEntry, in *zone) bool {
		isInPath, isTop := inPath[path]
		if isTop {
			if entered[path] { // a top inside another one, such as /var/tmp, is searched only once
				return false
			}
			entered[path] = true
			in.inPath = isInPath
		}
		if (entry.IsDir() && s.isForeign(path)) || (entry.Type()&fs.ModeSymlink != 0 && !in.inPath) {
			return false
		}

		info, err := entry.Info()
		if err == nil && (isTop || !info.IsDir()) {
			s.program(path, info, *in, stores)
		}
		return err != nil || !info.IsDir() || stores.enter(path, info, in)
	}}
	s.noteUnfinished(w.run(ctx, s.Limits.Files, tops...), searchOnly)

	for _, paths := range s.setuid {
		for _, path := range paths {
			s.add(setuidFile, path)
		}
	}
}

func (s *scanner) realPath(path string) (string, error) {
	return s.stalls.guarded(s.path(path), func() (string, error) { return filepath.EvalSymlinks(s.path(path)) })
}

func (s *scanner) isForeign(dir string) bool {
	kind, err := s.stalls.guarded(dir, func() (int64, error) { return fileSystemType(dir) })
	return errors.Is(err, errStalled) || (err == nil && foreignFileSystems[kind])
}

// program adds a file if it can give privileges.
func (s *scanner) program(path string, info fs.FileInfo, in zone, stores stores) {
	mode := info.Mode()
	isSetuid := mode.IsRegular() && mode&(fs.ModeSetuid|fs.ModeSetgid) != 0
	capability := ""
	if mode.IsRegular() && mode.Perm()&0o111 != 0 {
		capability = capabilityOf(path)
	}
	if in.inStore && in.user != 0 {
		isSetuid = isSetuid && stores.givesOtherID(accessOf(info), in.user)
		if len(capability) == namespacedCapability {
			capability = ""
		}
	}

	switch {
	case isSetuid:
		s.addSetuid(path, accessOf(info))
	case capability != "":
		s.add(capabilityFile, path)
		if e, added := s.states[s.machinePath(path)]; added {
			e.Mark += capability
			e.Detail += ", capabilities " + capability
			s.states[s.machinePath(path)] = e
		}
	case deviceNumber(info) != 0 && !strings.HasPrefix(s.machinePath(path), "/dev/"):
		s.add("device", path)
	case in.inPath:
		s.states[s.machinePath(path)] = State{Kind: "program", Mark: markOf(modeAndOwner(info) + sizeAndTimes(info)),
			Detail: accessOf(info).String(), Access: accessOf(info)}
	}
}

// deviceNumber returns a file's device number, or 0 if it is not a device. Callers thus ignore device 0:0 too, which is
// intended: nobody can open it, and systemd creates one below /run/user at each login.
func deviceNumber(info fs.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok && info.Mode()&fs.ModeDevice != 0 {
		return st.Rdev
	}
	return 0
}

// maxSetuid limits the setuid and setgid files that are reported for each owner and group other than root, because
// anybody can make any number of them.
const (
	maxSetuid     = 10
	tooManySetuid = "more than 10 setuid files of "
)

// addSetuid adds a setuid file of root at once. Of other owners, it keeps the first files by name for later, so that
// the choice does not depend on the order of the walk.
func (s *scanner) addSetuid(path string, access Access) {
	if access.UID == 0 {
		s.add(setuidFile, path)
		return
	}
	who := fmt.Sprintf("%d:%d", access.UID, access.GID)
	paths := append(s.setuid[who], path)
	slices.Sort(paths)
	if len(paths) > maxSetuid {
		s.omit(tooManySetuid+"%s", who)
	}
	s.setuid[who] = paths[:min(len(paths), maxSetuid)]
}

// namespacedCapability is the length, in hex digits, of a file capability that applies only inside a user namespace.
const namespacedCapability = 48

func capabilityOf(path string) string {
	var value [64]byte
	n, err := unix.Lgetxattr(path, "security.capability", value[:])
	if err != nil || n <= 0 {
		return ""
	}
	return fmt.Sprintf("%x", value[:n])
}
