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
func (s *scanner) programs(ctx context.Context) {
	tops := map[string]bool{}
	var order []string
	for _, top := range slices.Concat(programDirs, setuidDirs) {
		real, err := s.realPath(top)
		if err != nil || tops[real] {
			continue
		}
		tops[real] = true
		order = append(order, real)
	}
	for _, top := range order {
		s.walk(ctx, top, tops)
	}
}

func (s *scanner) realPath(path string) (string, error) {
	return guarded(&s.stalls, s.path(path), func() (string, error) { return filepath.EvalSymlinks(s.path(path)) })
}

// walk searches the directory tree at top for files that can give privileges. It skips the other directories in tops,
// which get their own walk. It also skips network, FUSE and pseudo file systems.
func (s *scanner) walk(ctx context.Context, top string, tops map[string]bool) {
	inPath := slices.ContainsFunc(programDirs, func(dir string) bool {
		real, err := s.realPath(dir)
		return err == nil && real == top
	})

	s.stalls.walk(top, func(path string, d fs.DirEntry, err error) error {
		switch {
		case s.stop(ctx):
			return fs.SkipAll
		case err != nil:
			if !errors.Is(err, fs.ErrNotExist) {
				s.omit("%s: %v", s.machinePath(path), err)
			}
			return nil
		case d.IsDir() && ((path != top && tops[path]) || s.isForeign(path)):
			return fs.SkipDir
		case d.IsDir() && path != top, d.Type()&fs.ModeSymlink != 0 && !inPath:
			return nil
		}
		if info, err := d.Info(); err == nil {
			s.program(path, info, inPath)
		}
		return nil
	})
}

func (s *scanner) isForeign(dir string) bool {
	kind, err := guarded(&s.stalls, dir, func() (int64, error) { return fileSystemType(dir) })
	return errors.Is(err, errStalled) || (err == nil && foreignFileSystems[kind])
}

// program adds a file if it can give privileges.
func (s *scanner) program(path string, info fs.FileInfo, inPath bool) {
	mode := info.Mode()
	capability := ""
	if mode.IsRegular() && mode.Perm()&0o111 != 0 {
		capability = capabilityOf(path)
	}

	switch {
	case mode.IsRegular() && mode&(fs.ModeSetuid|fs.ModeSetgid) != 0:
		if s.countSetuid(info) {
			s.add(setuidFile, path)
		}
	case capability != "":
		s.add(capabilityFile, path)
		if e, added := s.states[s.machinePath(path)]; added {
			e.Mark = e.Mark + capability
			e.Detail = e.Detail + ", capabilities " + capability
			s.states[s.machinePath(path)] = e
		}
	case deviceNumber(info) != 0 && !strings.HasPrefix(s.machinePath(path), "/dev/"):
		s.add("device", path)
	case inPath:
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
const maxSetuid = 10

// countSetuid counts a setuid file towards the limit for its owner and group (maxSetuid), and returns false once that
// limit is exceeded. Files that root owns have no limit.
func (s *scanner) countSetuid(info fs.FileInfo) bool {
	access := accessOf(info)
	if access.UID == 0 {
		return true
	}
	who := fmt.Sprintf("%d:%d", access.UID, access.GID)
	s.setuid[who]++
	if s.setuid[who] > maxSetuid {
		s.omit("more than %d setuid files of %s", maxSetuid, who)
		return false
	}
	return true
}

func capabilityOf(path string) string {
	var value [64]byte
	n, err := unix.Lgetxattr(path, "security.capability", value[:])
	if err != nil || n <= 0 {
		return ""
	}
	return fmt.Sprintf("%x", value[:n])
}
