package privileges

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
)

// Origin says which package installed a scanned file, and whether the file still matches that package.
type Origin struct {
	Package string `json:"p,omitzero"` // the package that owns the path; if Unlisted is set, the package that owns the link's target
	Matches bool   `json:"m,omitzero"` // the content of the file or link target matches the package
	Target  string `json:"t,omitzero"` // for a link, its fully resolved target
	// Unlisted is set for a link that no package lists, such as one that enables a unit.
	Unlisted bool `json:"u,omitzero"`
	// Preexisting is set for a shell startup file that looks new only because earlier scans skipped it. The file
	// already existed when a policy revision made us start scanning that home directory, and it has not changed since.
	Preexisting bool `json:"e,omitzero"`
}

// WithOrigins returns the snapshot "now" with its Packages and Origins filled in from the package database. It does not
// hash a file again that matched its package in the previous snapshot and is unchanged. The previous snapshot may be
// the zero value. If the database cannot be read, no file is attributed to a package.
func (m Machine) WithOrigins(ctx context.Context, now, previous Snapshot) (Snapshot, error) {
	db, err := m.readPackages(ctx)
	if err != nil {
		db = packageDB{}
	}
	now.Packages = db.packages
	now.Origins = map[string]Origin{}

	newHomes := lists.Drop(now.Homes, func(home string) bool {
		return previous.Homes == nil || slices.Contains(previous.Homes, home)
	})
	for path, state := range now.States {
		old := previous.Origins[path]
		unchanged := previous.States[path].Mark == state.Mark
		o, file, digest := m.origin(db, path)
		if o.Package != "" {
			known := unchanged && old.Matches && old.Package == o.Package && old.Target == o.Target &&
				previous.Packages[o.Package] == now.Packages[o.Package]
			o.Matches = known || (ctx.Err() == nil && hasDigest(m.path(file), digest))
		}
		o.Preexisting = state.Kind == startFile && ((unchanged && old.Preexisting) || isBelow(path, newHomes...))
		if o != (Origin{}) {
			now.Origins[path] = o
		}
	}

	for path := range previous.Origins { // note files that are gone although a package still lists them
		if _, exists := now.States[path]; !exists && db.files[usrMerged(path)].pkg != "" {
			now.Origins[path] = Origin{Package: db.files[usrMerged(path)].pkg}
		}
	}
	return now, err
}

// origin finds the package of a path. It also returns the file to hash, with links resolved, and its expected digest.
func (m Machine) origin(db packageDB, path string) (o Origin, file, digest string) {
	listed := db.files[usrMerged(path)]
	if info, err := os.Lstat(m.path(path)); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return Origin{Package: listed.pkg}, path, listed.digest
	}
	real, _ := filepath.EvalSymlinks(m.path(path)) // a link to nothing has no package
	file = m.machinePath(real)
	target := db.files[usrMerged(file)]
	if target.pkg == "" {
		return Origin{}, "", ""
	}
	return Origin{Package: cmp.Or(listed.pkg, target.pkg), Target: hostprivileges.Escape(file), Unlisted: listed.pkg == ""},
		file, target.digest
}

// hasDigest compares a file with dpkg's MD5 or rpm's SHA-256. A directory has no digest.
func hasDigest(path, digest string) bool {
	var sum hash.Hash
	switch len(digest) {
	case hex.EncodedLen(md5.Size):
		sum = md5.New()
	case hex.EncodedLen(sha256.Size):
		sum = sha256.New()
	default:
		info, err := os.Lstat(path)
		return err == nil && info.IsDir()
	}

	f, _, err := openFile(path)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = io.Copy(sum, f)
	return err == nil && hex.EncodeToString(sum.Sum(nil)) == digest
}
