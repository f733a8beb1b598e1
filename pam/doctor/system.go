package doctor

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// checkGroupLookup checks that Unix groups of a grant would count: libnss-systemd must read /run/userdb, and
// nsswitch.conf must name it.
func checkGroupLookup(context.Context, HostState) []Finding {
	const conf = "/etc/nsswitch.conf"
	var found []Finding
	if libraries, _ := filepath.Glob("/usr/lib/*/libnss_systemd.so.2"); len(libraries) == 0 { // the pattern is valid
		found = append(found, newFinding("userdb_missing", "libnss-systemd",
			"libnss-systemd is not installed: Unix groups of a grant would not count",
			"apt-get install libnss-systemd"))
	}
	text, err := os.ReadFile(conf)
	if err != nil {
		return append(found, newFinding("userdb_group", conf, err.Error(), "apt-get install --reinstall libc-bin"))
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 || words[0] != "group:" {
			continue
		}
		if files, systemd := slices.Index(words, "files"), slices.Index(words, "systemd"); files < 0 ||
			systemd < files {
			found = append(found, newFinding("userdb_group", conf,
				fmt.Sprintf("%s: %q: Unix groups of a grant would not count", conf, strings.Join(words, " ")),
				"write into "+conf+": group: files systemd"))
		}
		return found
	}
	return append(found, newFinding("userdb_group", conf, conf+" has no line for group", "write into "+conf+
		": group: files systemd"))
}

// ourPackage is the name of our package in dpkg.
const ourPackage = "pim-ssh-host"

// checkPackageFiles lets dpkg compare our programs and the PAM module with the installed package.
func checkPackageFiles(ctx context.Context, _ HostState) []Finding {
	out, err := exec.CommandContext(ctx, "dpkg", "--verify", ourPackage).CombinedOutput()
	var found []Finding
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line)
		if len(words) < 2 || !strings.HasPrefix(words[len(words)-1], "/") ||
			strings.HasPrefix(words[len(words)-1], "/usr/share/") {
			continue
		}
		file := words[len(words)-1]
		found = append(found, newFinding("file_altered", file, file+" is not what the package installed",
			"apt-get install --reinstall "+ourPackage))
	}
	if err != nil && len(found) == 0 && len(out) > 0 {
		found = append(found, newFinding("package_unknown", ourPackage, oneLine(string(out)), "apt-get install "+
			ourPackage))
	}
	return found
}

// checkDiskSpace checks the space and the number of files that the spool and the records of windows need.
func checkDiskSpace(_ context.Context, p HostState) []Finding {
	const leastBytes, leastFiles = 64 << 20, 1000
	var found []Finding
	for _, dir := range []string{p.Spool, p.RunDir} {
		var fs unix.Statfs_t
		if err := unix.Statfs(dir, &fs); err != nil {
			continue // another finding reports a missing directory
		}
		free := fs.Bavail * uint64(fs.Bsize)
		if free >= leastBytes && (fs.Files == 0 || fs.Ffree >= leastFiles) {
			continue
		}
		what := fmt.Sprintf("%s has room for %d MB and %d files: a host that cannot keep an end grants nothing",
			dir, free>>20, fs.Ffree)
		found = append(found, newFinding("disk_full", dir, what, "make room: df -h "+dir))
	}
	return found
}
