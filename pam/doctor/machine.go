package doctor

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
)

// checkGroupLookup checks that the Unix groups of a grant would take effect: nss-systemd must read /run/userdb, and
// nsswitch.conf must list it. Neither matters unless a role gives groups on this host.
func checkGroupLookup(_ context.Context, p HostState) []Finding {
	role := p.roleWithGroups()
	if role == "" {
		return nil
	}

	packages := p.Platform.Packages
	const conf = "/etc/nsswitch.conf"
	var found []Finding
	if libraries, _ := filepath.Glob(p.Platform.NSSSystemd); len(libraries) == 0 { // the pattern is valid
		found = append(found, finding.New(finding.UserDBMissing, packages.NSSSystemd,
			packages.NSSSystemd+" is not installed, so grants cannot add users to Unix groups",
			packages.Install(packages.NSSSystemd)))
	} else if !slices.ContainsFunc(libraries, readsMemberships) {
		found = append(found, finding.New(finding.UserDBMissing, packages.NSSSystemd,
			"this version of "+packages.NSSSystemd+" does not read /run/userdb, so the role "+string(role)+" cannot add users to "+
				"Unix groups on this host",
			"upgrade to a system with systemd 249 or later, or give this host a role without groups"))
	}

	text, err := os.ReadFile(conf)
	if err != nil {
		return append(found, finding.New(finding.UserDBGroup, conf, err.Error(), packages.Reinstall(packages.Libc)))
	}
	return append(found, verifyGroupSources(conf, string(text))...)
}

// verifyGroupSources checks the lines of nsswitch.conf that decide an account's groups.
func verifyGroupSources(conf, text string) []Finding {
	hasGroup := false
	for _, line := range system.ParseSwitch(text) {
		want := line
		switch {
		case line.Database == "group":
			hasGroup = true
			want = line.WithSystemd()
		// At login, the "initgroups" line is used instead of the "group" line.
		case line.Database == "initgroups" && line.Index("systemd") < 0:
			want = line.WithSystemd()
		}
		if want.String() != line.String() {
			return []Finding{finding.New(finding.UserDBGroup, conf,
				fmt.Sprintf("%s: %q does not list systemd after files, so grants cannot add users to Unix groups", conf, line),
				"set this line in "+conf+": "+want.String())}
		}
	}

	if hasGroup {
		return nil
	}
	return []Finding{finding.New(finding.UserDBGroup, conf, conf+" has no line for group",
		"add this line to "+conf+": group: files systemd")}
}

// roleWithGroups returns the first role that gives Unix groups on this host; "" if none does.
func (p HostState) roleWithGroups() statement.RoleName {
	if p.Unread != nil {
		return ""
	}
	roles := p.Chain.Current().Roles
	for _, name := range lists.SortedKeys(roles) {
		if len(roles[name].Groups) > 0 && roles[name].Hosts.Selects(p.Host.Name, p.Host.Labels) {
			return name
		}
	}
	return ""
}

// readsMemberships reports whether a build of nss-systemd supports .membership files. It searches the library for that
// suffix, because a real test would have to add an account to a group. The agent also verifies each membership that it
// adds.
func readsMemberships(library string) bool {
	code, err := os.ReadFile(library)
	return err == nil && bytes.Contains(code, []byte(".membership"))
}

// checkPackageFiles lets the package tool compare our programs and the PAM module with the installed package.
func checkPackageFiles(ctx context.Context, p HostState) []Finding {
	if p.SkipPackage {
		return nil
	}

	packages := p.Platform.Packages
	verify := append(slices.Clone(packages.Verify), packages.Host)
	out, err := system.Runner{Stderr: true}.Run(ctx, verify[0], verify[1:]...)
	var found []Finding
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line)
		if len(words) < 2 || !strings.HasPrefix(words[len(words)-1], "/") {
			continue
		}
		file := words[len(words)-1]
		if strings.HasPrefix(file, "/usr/share/") { // images often leave out manuals
			err = nil // rpm exits with an error if the manuals are missing
			continue
		}
		found = append(found, finding.New(finding.FileAltered, file, file+" differs from the file that the package installed",
			packages.Reinstall(packages.Host)))
	}
	if err != nil && len(found) == 0 {
		found = append(found, finding.New(finding.PackageUnknown, packages.Host, err.Error(),
			packages.Install(packages.Host)))
	}
	return found
}

// checkDiskSpace checks that the agent's state directory and /run have enough free space and inodes.
func checkDiskSpace(_ context.Context, p HostState) []Finding {
	const leastBytes, leastFiles = 64 << 20, 1000
	var found []Finding
	for _, dir := range []string{p.AgentDir, p.RunDir} {
		var fs unix.Statfs_t
		if err := unix.Statfs(dir, &fs); err != nil {
			if !os.IsNotExist(err) { // another finding reports a missing directory
				found = append(found, finding.CannotRead(dir, err)...)
			}
			continue
		}
		free := fs.Bavail * uint64(fs.Bsize)
		least := uint64(leastBytes)
		// Require at most a quarter of /run to be free. Its size is a tenth of the RAM, so on a small VM all of it is
		// less than leastBytes.
		if dir == p.RunDir {
			least = min(least, fs.Blocks*uint64(fs.Bsize)/4)
		}
		if free >= least && (fs.Files == 0 || fs.Ffree >= leastFiles) {
			continue
		}
		what := fmt.Sprintf("%s has only %d MB and %d inodes free",
			dir, free>>20, fs.Ffree)
		found = append(found, finding.New(finding.DiskFull, dir, what, "free some space: df -h "+dir))
	}
	return found
}
