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

// writtenDirs are the directories that contain only files that pim-hostd enforce generates from the policy.
var writtenDirs = []string{configfiles.OwnKeysDir, configfiles.EnforcingDir}

// AsWritten checks which of the files that pim-hostd enforce generates are unmodified in the snapshot. The argument
// maps each path to its expected content. The result is true for a path that has this content and an expected mode. If
// a file is in one of writtenDirs, the result has an entry for that directory too.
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

// withPolicy returns the earlier snapshot as it would look under the current policy, so that files regenerated for a
// new revision are not reported as changes. Each generated file that now has the expected content takes its state from
// this scan. Generated files that are gone and no longer needed are dropped.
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
