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

// AsWritten checks whether the files that pim-hostd enforce generates are unmodified in the snapshot. In files, pass
// the expected content for each path. The result maps each path to true if the file has that content and an expected
// mode. For a file in one of writtenDirs, the result also says whether the directory is unmodified.
func (s Snapshot) AsWritten(files map[string]string) map[string]bool {
	is := func(path, content string, modes ...fs.FileMode) bool {
		return slices.ContainsFunc(modes, func(mode fs.FileMode) bool {
			return s.States[path].Mark == markOfOurFile(mode, content)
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

// markOfOurFile returns the State.Mark of a file that root owns.
func markOfOurFile(mode fs.FileMode, content string) string {
	return markOf(fmt.Sprintln(mode, os.Geteuid(), os.Getegid()) + content)
}

// withPolicy adjusts an earlier snapshot so that files regenerated for a new policy revision are not reported as
// changes. If a generated file now has the expected content, its current state is copied into the snapshot. If a
// generated file was deleted and the policy no longer needs it, it is removed from the snapshot.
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
