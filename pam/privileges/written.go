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

// AsWritten takes the expected contents of the files that enforce writes, keyed by path. It reports for each whether
// the snapshot shows that content, with a mode that enforce uses. The result also covers writtenDirs.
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

// withPolicy updates an earlier snapshot to the scan's policy, so that applying a revision is not reported as a change.
// It copies in the files that match the policy, and drops removed files that the policy no longer needs.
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
