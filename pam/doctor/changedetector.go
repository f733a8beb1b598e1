package doctor

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/filewatch"
	"pim-ssh/pam/system/sshd"
)

// ChangeDetector tells cheaply whether it is worth calling Findings again. It runs no program. It only watches the
// relevant files and their timestamps, and which sshd processes are listening.
type ChangeDetector struct {
	Platform configfiles.Platform

	watch     filewatch.Watch
	files     string // the state of the watched files, cached until the kernel reports a change
	listeners sshd.Listeners
}

// watched returns the paths whose changes can cause findings. For a directory, only its list of entries is watched.
func watched(platform configfiles.Platform) []string {
	return append([]string{
		"/etc", "/etc/ssh", "/etc/ssh/*.pub", "/etc/ssh/sshd_config.d", "/etc/sudoers.d", configfiles.PAMDir,
		platform.PAM.VendorDir, platform.PAM.VendorDir + "/*", platform.PAM.ModuleDir, "/etc/security/access.d/*",
		"/etc/systemd/system", "/run/systemd/system", "/run/systemd/system/*", platform.UnitDirs.Packaged,
		platform.UnitDirs.Local, "/etc/pim-ssh/*", configfiles.EnforcingDir, configfiles.EnforcingDir + "/*", "/var/lib/pim-ssh",
	}, slices.DeleteFunc(writableByRootOnly(platform), func(pattern string) bool {
		// Skip the directories that the agent itself writes to.
		return strings.HasPrefix(pattern, "/run/pim-ssh/") || strings.HasPrefix(pattern, agentDirPath)
	})...)
}

// Fingerprint returns a string that changes when a watched file or a listening sshd changes. It checks the roughly 300
// files only if the kernel reports that one may have changed.
func (s *ChangeDetector) Fingerprint() string {
	if s.watch.Changed() {
		const noLoginFile = "/run/nologin" // not among the watched files, because /run changes all the time
		files := expand(watched(s.Platform))
		s.watch.Add(append(files, noLoginFile, configfiles.SudoersRSFile, configfiles.GrantRulesDir)...)
		_, noLogin := os.Lstat(noLoginFile)
		sudo, _ := filepath.EvalSymlinks(s.Platform.Sudo.Program) // switching to another sudo may change only an intermediate symlink
		s.files = fmt.Sprint(fingerprint(append(files, sudo, configfiles.SudoersRSFile)), unknownRuleFiles(), noLogin == nil)
	}
	return fmt.Sprint(s.files, s.listeners.Describe())
}

// PackageState returns a string that changes whenever a file that checkPackageFiles verifies has changed.
func PackageState(platform configfiles.Platform) string {
	return fingerprint(expand(packageFiles(platform)))
}

func packageFiles(platform configfiles.Platform) []string {
	return []string{platform.Programs.Hostd, platform.LibExecDir + "/*", platform.PAM.ModuleDir + "/pam_pim.so",
		platform.UnitDirs.Packaged + "/pim-*", "/usr/lib/sysusers.d/pim-*", "/usr/lib/tmpfiles.d/pim-*"}
}

// expand returns the files that match the patterns, and all directories where matching files are or could appear.
func expand(patterns []string) []string {
	var files []string
	for _, pattern := range patterns {
		dirs := []string{filepath.Dir(pattern)}
		if strings.Contains(pattern, "*") {
			dirs, _ = filepath.Glob(dirs[0]) // the patterns are valid
			found, _ := filepath.Glob(pattern)
			files = append(files, found...)
		} else {
			files = append(files, pattern)
		}
		files = append(files, dirs...)
	}
	return lists.SortedSet(files)
}

func fingerprint(files []string) string {
	sum := sha256.New()
	for _, file := range files {
		addFileState(sum, file)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// addFileState adds the state of a file to a hash. It includes ctime, which nobody can set back.
func addFileState(sum hash.Hash, file string) {
	var st unix.Stat_t
	if err := unix.Lstat(file, &st); err != nil {
		fmt.Fprintln(sum, file, err)
		return
	}
	_ = binary.Write(sum, binary.LittleEndian, []uint64{uint64(st.Dev), st.Ino, uint64(st.Mode)<<32 | uint64(st.Uid),
		uint64(st.Size), uint64(st.Mtim.Nano()), uint64(st.Ctim.Nano()), uint64(len(file))})
	_, _ = sum.Write([]byte(file))
}

// unknownRuleFiles returns the files in the grants' sudoers directory that are not named after a grant.
func unknownRuleFiles() []string {
	entries, _ := os.ReadDir(configfiles.GrantRulesDir)
	var found []string
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "g-") && !strings.Contains(e.Name(), ".") {
			found = append(found, e.Name())
		}
	}
	return found
}
