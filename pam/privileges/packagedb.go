package privileges

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"pim-ssh/pam/system"
)

// packageDB is what dpkg or rpm says is installed. Root can write all of it.
type packageDB struct {
	packages map[string]Package
	files    map[string]packagedFile // keyed by path, normalised with usrMerged
}

// Package is one installed package.
type Package struct {
	Version string `json:"v"`
	Digests string `json:"d"` // one hash over the checksums of all the package's files; fixed for a given version
}

type packagedFile struct {
	pkg    string
	digest string // in hex; "" for a link, a directory, or a file whose content the package does not give
}

func (m Machine) readPackages(ctx context.Context) (packageDB, error) {
	db := packageDB{map[string]Package{}, map[string]packagedFile{}}
	var err error
	if command := m.Platform.Packages.ListFiles; command != nil {
		var list []byte
		list, err = system.Run(ctx, nil, command[0], command[1:]...)
		db.addRPM(string(list))
	} else {
		err = db.readDpkg(m.path(m.Platform.Packages.FileLists))
	}
	if err == nil && len(db.files) == 0 {
		err = errors.New("cannot tell which files belong to packages: the package database has no file lists")
	}
	return db, err
}

// addFile records which package owns a path. A directory that several packages list belongs to the first package.
func (db packageDB) addFile(pkg, path, digest string) {
	path = usrMerged(path)
	if digest != "" || db.files[path].pkg == "" {
		db.files[path] = packagedFile{pkg, digest}
	}
}

// addVersion records a package's version, and a hash of digests, the list of its files' checksums. rpm can install
// several versions of one package at once, so repeated calls accumulate.
func (db packageDB) addVersion(pkg, version, digests string) {
	had := db.packages[pkg]
	sum := sha256.Sum256([]byte(had.Digests + digests))
	db.packages[pkg] = Package{strings.ToValidUTF8(strings.TrimSpace(had.Version+" "+version), "?"), fmt.Sprintf("%x", sum[:8])}
}

// addRPM reads the output of configfiles.Packages.ListFiles.
func (db packageDB) addRPM(list string) {
	for record := range strings.SplitSeq("\n"+list, "\npackage ") {
		head, files, _ := strings.Cut(record, "\n")
		pkg, version, _ := strings.Cut(strings.ToValidUTF8(head, "?"), " ")
		if pkg == "" {
			continue
		}
		db.addVersion(pkg, version, strings.TrimSpace(files))
		for line := range strings.Lines(files) {
			if digest, path, is := strings.Cut(strings.TrimSuffix(line, "\n"), " /"); is {
				db.addFile(pkg, "/"+path, digest)
			}
		}
	}
}

// readDpkg reads dpkg's database: the file lists that match pattern, their .md5sums files, and the status file in the
// parent directory.
func (db packageDB) readDpkg(pattern string) error {
	status, err := os.ReadFile(filepath.Join(filepath.Dir(pattern), "../status"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	installed := parseDpkgStatus(string(status))

	lists, _ := filepath.Glob(pattern) // the pattern is valid
	for _, list := range lists {
		paths, err := os.ReadFile(list)
		if err != nil {
			return err
		}
		base := strings.TrimSuffix(list, ".list")
		sums, _ := os.ReadFile(base + ".md5sums") // without md5sums, none of the package's files can match
		pkg := strings.ToValidUTF8(filepath.Base(base), "?")
		db.addDpkg(pkg, installed[pkg], string(paths), string(sums))
	}
	return nil
}

func (db packageDB) addDpkg(pkg string, status dpkgStatus, paths, sums string) {
	if status.version != "" {
		db.addVersion(pkg, status.version, sums+status.conffiles)
	}

	digests := map[string]string{}
	for line := range strings.Lines(sums) {
		digest, path, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "  ")
		digests["/"+path] = digest
	}
	for line := range strings.Lines(status.conffiles) {
		if fields := strings.Fields(line); len(fields) >= 2 {
			digests[fields[0]] = fields[1]
		}
	}

	for line := range strings.Lines(paths) { // a digest counts only for a file that the package lists
		path := strings.TrimSuffix(line, "\n")
		db.addFile(pkg, path, digests[path])
	}
}

type dpkgStatus struct {
	version   string
	conffiles string // lines of path and digest
}

// parseDpkgStatus returns the packages whose files are on the machine, by NAME and by NAME:ARCHITECTURE.
func parseDpkgStatus(text string) map[string]dpkgStatus {
	installed := map[string]dpkgStatus{}
	for stanza := range strings.SplitSeq(text, "\n\n") {
		fields := map[string]string{}
		name := ""
		var conffiles strings.Builder
		for line := range strings.Lines(stanza) {
			line = strings.TrimSuffix(line, "\n")
			if !strings.HasPrefix(line, " ") {
				var value string
				name, value, _ = strings.Cut(line, ":")
				fields[name] = strings.TrimSpace(value)
			} else if name == "Conffiles" {
				conffiles.WriteString(line + "\n")
			}
		}

		if state := fields["Status"]; strings.HasSuffix(state, " config-files") || strings.HasSuffix(state, " not-installed") {
			continue
		}
		status := dpkgStatus{cmp.Or(fields["Version"], "unknown"), conffiles.String()}
		installed[fields["Package"]] = status
		installed[fields["Package"]+":"+fields["Architecture"]] = status
	}
	return installed
}

// usrMerged normalises a path as on a system where /bin, /sbin and /lib are links into /usr. For example, /bin/sh
// becomes /usr/bin/sh.
func usrMerged(path string) string {
	if isBelow(path, "/bin", "/sbin", "/lib", "/lib32", "/lib64") {
		return "/usr" + path
	}
	return path
}
