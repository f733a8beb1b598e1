package privileges

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/pam/enforce/configfiles"
)

// writtenDirs have nothing but files that enforce writes for the policy.
var writtenDirs = []string{configfiles.OwnKeysDir, configfiles.EnforcingDir}

// AsWritten says of each file that the policy needs, given with its content, whether the snapshot has it so, and in a
// mode that enforce gives. It says that of writtenDirs too.
func (s Snapshot) AsWritten(files map[string]string) map[string]bool {
	is := func(path, content string, modes ...fs.FileMode) bool {
		return slices.ContainsFunc(modes, func(mode fs.FileMode) bool {
			return s.States[path].Mark == markOf(fmt.Sprintln(mode, os.Geteuid(), os.Getegid())+content)
		})
	}
	written := map[string]bool{}
	for path, content := range files {
		written[path] = is(path, content, 0o644, 0o640, 0o600, 0o440)
		if dir := filepath.Dir(path); slices.Contains(writtenDirs, dir) {
			written[dir] = is(dir, "", fs.ModeDir|0o755)
		}
	}
	return written
}

// withPolicy returns an earlier snapshot as it would be under the scan's policy: with the files that are as that needs
// them, and without those that it no longer needs. What enforce did for a revision is then no difference.
func (s Scan) withPolicy(earlier Snapshot) Snapshot {
	if len(s.Written) == 0 || earlier.States == nil {
		return earlier
	}
	earlier.States = maps.Clone(earlier.States)
	maps.DeleteFunc(earlier.States, func(path string, _ State) bool {
		_, isNeeded := s.Written[path]
		_, exists := s.Snapshot.States[path]
		return !isNeeded && !exists && (slices.Contains(writtenDirs, path) || slices.Contains(writtenDirs, filepath.Dir(path)))
	})
	for path, asWritten := range s.Written {
		if asWritten {
			earlier.States[path] = s.Snapshot.States[path]
		}
	}
	return earlier
}
