package privileges

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/enforce/configfiles"
)

// Change is one difference between two snapshots. Subject names what changed, usually a path. Before is zero if the
// subject was created, and After is zero if it was removed.
type Change struct {
	Subject       string
	Before, After State
}

// Line returns "planted|changed|removed: subject: detail".
func (c Change) Line() string {
	switch {
	case c.Before.Mark == "":
		return hostprivileges.Line("planted", c.Subject, c.After.description())
	case c.After.Mark == "":
		return hostprivileges.Line("removed", c.Subject, c.Before.description())
	case c.Before.Detail == c.After.Detail:
		return hostprivileges.Line("changed", c.Subject, c.After.description())
	}
	return hostprivileges.Line("changed", c.Subject, c.After.description()+", was "+c.Before.Detail)
}

// Diff returns the differences of two snapshots, sorted by subject.
func Diff(before, after Snapshot) []Change {
	var changes []Change
	for _, subject := range lists.KeysOfBoth(before.States, after.States) {
		c := Change{subject, before.States[subject], after.States[subject]}
		// The timestamp of a directory such as /usr/bin changes whenever a file is added or removed. Ignore that,
		// because the file is reported by itself.
		onlyTimes := slices.Contains(programDirs, subject) && c.Before.Detail == c.After.Detail
		if c.Before.Mark != c.After.Mark && !onlyTimes {
			changes = append(changes, c)
		}
	}
	return changes
}

// Since returns the changes between an earlier snapshot and this scan. It omits the changes that pim-hostd enforce or a
// package upgrade made. If a package with watched files was installed or removed, that is reported as one change rather
// than one per file.
func (s Scan) Since(earlier Snapshot) []Change {
	before := s.withPolicy(s.withOwnWrites(earlier))
	after := s.Snapshot
	var changes []Change
	kinds := map[string][]string{} // the kinds of watched files in each installed or removed package
	for _, c := range Diff(before, after) {
		pkg, byPackage := c.packageThatMade(before, after)
		switch {
		case c.Before.Mark == "" && earlier.missed(c.Subject, c.After.Kind), c.After.Mark == "" && after.missed(c.Subject, c.Before.Kind):
		case earlier.predatesContainers() && c.isOfUpgrade(earlier):
		case byPackage && before.Packages != nil && (before.Packages[pkg].Version == "" || after.Packages[pkg].Version == ""):
			kinds[pkg] = append(kinds[pkg], string(max(c.Before.Kind, c.After.Kind)))
		case byPackage, c.isOfWatchedHomes(before, after), c.isOurNewAccount(before, s):
		default:
			changes = append(changes, c)
		}
	}

	for _, pkg := range lists.SortedKeys(kinds) {
		with := strings.Join(lists.SortedSet(kinds[pkg]), ", ")
		state := func(p Package) State {
			return State{Kind: "package", Mark: p.Version, Detail: "version " + p.Version + ", with " + with}
		}
		changes = append(changes, Change{"package " + pkg, state(before.Packages[pkg]), state(after.Packages[pkg])})
	}
	return changes
}

// searchedKinds are the kinds of files that the search for programs finds.
var searchedKinds = []Kind{setuidFile, capabilityFile, "device", "program"}

// missed reports whether the scan may have overlooked a file. Snapshot.LeftOut then says so.
func (p Snapshot) missed(path string, kind Kind) bool {
	return isBelowAny(path, p.Skipped) || (slices.Contains(searchedKinds, kind) && slices.ContainsFunc(p.Skipped, func(dir string) bool {
		return strings.HasSuffix(dir, searchOnly) && strings.HasPrefix(path, dir)
	}))
}

// Gaps returns a line for each thing that this scan or an earlier one could not check.
func (s Scan) Gaps(earlier Snapshot) (lines []string) {
	add := func(when, line string) {
		if strings.HasPrefix(line, scanStopped) {
			lines = append(lines, "unknown: "+when+": "+line) // such a line is never cut from a report
		} else {
			lines = append(lines, "left out: "+when+": "+line)
		}
	}
	for _, line := range s.Snapshot.LeftOut {
		add("after", line)
	}
	for _, line := range earlier.LeftOut {
		wasOfImages := earlier.predatesContainers() && strings.HasPrefix(line, tooManySetuid)
		if !slices.Contains(s.Snapshot.LeftOut, line) && !wasOfImages {
			add("before", line)
		}
	}
	return lines
}

// givesRoot lists the kinds of files that can give root directly. A new file of such a kind is reported even if a
// package installed it, because an attacker can build a package too.
var givesRoot = []Kind{sudoRules, "keys", setuidFile, capabilityFile, "loader", "device"}

// packageThatMade returns the package whose installation, upgrade or removal explains a change. A package never
// explains a change to sudo rules. Nor does it explain a new mode or owner, because dpkg does not track those.
func (c Change) packageThatMade(before, after Snapshot) (pkg string, explains bool) {
	old := before.Origins[c.Subject]
	now := after.Origins[c.Subject]
	if before.Packages == nil {
		// The earlier snapshot has no package list, so we cannot tell which packages are new, and normally no package
		// explains the change. The exception is a snapshot from a 0.2.0 agent, which we recognise because its Homes
		// field is nil. Even then, a new file is explained only if it belongs to pim-ssh's own package.
		if before.Homes != nil || (c.Before.Mark == "" && now.Package != after.Origins[hostProgram].Package) {
			return "", false
		}
		old = now
	}

	hasOtherVersion := func(pkg string) bool { return before.Packages[pkg].Version != after.Packages[pkg].Version }
	switch {
	case c.Before.Kind == sudoRules, c.After.Kind == sudoRules, after.Packages == nil:
		return "", false
	case c.Before.Mark == "":
		return now.Package, now.Matches && !now.Unlisted && hasOtherVersion(now.Package) &&
			!slices.Contains(givesRoot, c.After.Kind) && (now.Target != "" || !c.After.Access.isWritableBeyondRoot())
	case c.After.Mark == "":
		return old.Package, old.Matches && !old.Unlisted && now.Package == "" && hasOtherVersion(old.Package)
	}
	// If a package's digests changed but its version did not, somebody edited the package database.
	return now.Package, old.Matches && now.Matches && old.Target == now.Target && c.Before.Kind == c.After.Kind &&
		c.Before.Detail == c.After.Detail &&
		(hasOtherVersion(now.Package) || before.Packages[now.Package] == after.Packages[now.Package])
}

// isOfWatchedHomes reports whether a shell startup file appeared or disappeared only because a revision changed which
// home directories are watched.
func (c Change) isOfWatchedHomes(before, after Snapshot) bool {
	if c.Before.Mark == "" {
		return after.Origins[c.Subject].Preexisting && isBelow(c.Subject, after.Homes...) && !isBelow(c.Subject, before.Homes...)
	}
	return c.Before.Kind == startFile && c.After.Mark == "" && isBelow(c.Subject, before.Homes...) &&
		!isBelow(c.Subject, after.Homes...)
}

// isOurNewAccount reports whether the change is a new service account that an upgrade of pim-ssh's package added.
// Nobody can log in to such an account.
func (c Change) isOurNewAccount(before Snapshot, after Scan) bool {
	ours := after.Snapshot.Origins[hostProgram].Package
	return ours != "" && before.Packages[ours].Version != after.Snapshot.Packages[ours].Version &&
		c.Before.Mark == "" && c.After.Mark == after.ServiceLines[c.Subject]
}

// hostProgram is a file that our package installs on every platform. It is used to find the package's name.
var hostProgram = configfiles.Debian().Programs.Hostd

func (a Access) isWritableBeyondRoot() bool { return a.UID != 0 || a.isShared() }

// isShared reports whether somebody besides the owner and root's group can write a file.
func (a Access) isShared() bool { return a.Mode&0o002 != 0 || (a.Mode&0o020 != 0 && a.GID != 0) }

// IsPossibleFor reports whether somebody with only these uids could have made the change. If in doubt, it returns true.
func (c Change) IsPossibleFor(uids []uint32) bool {
	if slices.Contains(uids, 0) {
		return true
	}
	switch {
	case slices.Contains(uids, c.Before.Access.UID), slices.Contains(uids, c.After.Access.UID), c.Before.Access.isShared():
		return true
	case c.Before.Mark != "" && c.After.Mark != "" && (c.After.Kind == "password" || c.After.Kind == "account"):
		return true // any user can change their own entry with passwd or chsh
	case isBelow(c.Subject, "/var/lib/systemd/linger"):
		return true // any user can create a file in that directory, by running loginctl enable-linger
	case isBelow(c.Subject, "/etc", "/usr", "/run", "/root", "/bin", "/sbin", "/lib", "/proc"), !strings.HasPrefix(c.Subject, "/"):
		return false
	}
	// Two cases are uncertain, so count them as possible. A removed file may have been in a directory that the user
	// owns. And for a symlink, the snapshot does not say who owns it.
	return c.After.Mark == "" || !c.After.Access.IsKnown
}
