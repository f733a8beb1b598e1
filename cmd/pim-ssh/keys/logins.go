package keys

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// LoginName returns the file name, ACCOUNT@HOST, under which LinkLogins links a grant's key.
func LoginName(account statement.Account, host string) string {
	return strings.ReplaceAll(string(account), `\`, "+") + "@" + host
}

// LinkLogins creates links named ACCOUNT@HOST and ACCOUNT@HOST-cert.pub to each grant's key and certificate, and
// removes the links of grants that are gone. The links give other programs a path that stays the same from one grant to
// the next. They are hard links, because on Windows only administrators can create symbolic links.
func (g Grants) LinkLogins() error {
	dir, err := g.Dir()
	if err != nil {
		return err
	}
	logins, err := g.grantsByLogin()
	if err != nil {
		return err
	}

	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if name := strings.TrimSuffix(entry.Name(), CertificateSuffix); strings.Contains(name, "@") &&
			logins[name] == nil && !g.isForeign(filepath.Join(dir, name)) {
			err = errors.Join(err, atomicfile.RemoveNoSync(filepath.Join(dir, entry.Name())))
		}
	}

	for name, grant := range logins {
		key := filepath.Join(dir, string(grant.ID))
		link := filepath.Join(dir, name)
		if !g.isForeign(link) {
			err = errors.Join(err, relink(key, link), relink(key+CertificateSuffix, link+CertificateSuffix))
		}
	}
	return err
}

// isForeign reports whether an ACCOUNT@HOST link belongs to an unexpired grant of another deployment. That can happen
// if the user switches deployments by changing XDG_STATE_HOME, because both then use the same runtime directory.
func (g Grants) isForeign(link string) bool {
	certificate, err := ReadCertificate(link)
	if err != nil || len(certificate.ValidPrincipals) == 0 || certificate.ValidBefore <= uint64(g.Clock()) {
		return false
	}
	// These errors can be ignored, because any of them makes statement.Open fail below.
	stem, _ := broker.ParsePrincipal(certificate.ValidPrincipals[0])
	path, _ := g.KeyPath(stem)
	dossier, _ := readGrantProof(path + grantProofSuffix)
	request, err := statement.Open(dossier.Request)
	return err == nil && request.Body.Header().Deployment != g.Chain().Deployment()
}

func (g Grants) grantsByLogin() (map[string]*broker.Grant, error) {
	saved, err := g.Saved()
	if len(saved) == 0 {
		return nil, err
	}

	now := g.Clock()
	slices.SortFunc(saved, func(a, b client.Request) int { return Prefer(*a.Grant, *b.Grant, now) })
	admitted := func(host statement.HostName) statement.Time {
		// Look up when the host was first enrolled. Ignore the error: the time is then zero, and the loop below does
		// not replace any grant for this host.
		known, _ := g.KnownHosts(string(host))
		return known[host].Token.AdmittedAt()
	}

	logins := map[string]*broker.Grant{}
	for _, r := range saved {
		if certificate, _ := g.CertificateInFile(*r.Grant); certificate == nil {
			continue
		}
		for name, host := range loginNames(r.Grant, g.HostsOf(*r.Grant)) {
			// The grants are sorted best first, so each ACCOUNT@HOST name normally keeps the first grant that covers
			// it. But a grant does not work on a host that enrolled after the request, so in that case a newer grant
			// replaces it.
			//
			// The call to admitted comes last in the condition, because it verifies the host, which is slow.
			if other := logins[name]; other == nil ||
				(other.Asked < r.Grant.Asked && r.Grant.From <= now && other.Asked < admitted(host)) {
				logins[name] = r.Grant
			}
		}
	}
	return logins, err
}

// HostsOf returns the hosts that a grant covers. Unlike GrantedHosts, it does not verify the saved hosts again.
func (g Grants) HostsOf(grant broker.Grant) (names []statement.HostName) {
	if !grant.HasOpenHosts() {
		return grant.Hosts
	}
	for _, host := range g.SavedHosts("") {
		if grant.Selects(host.Name(), host.LabelsUnder(g.Policy())) {
			names = append(names, host.Name())
		}
	}
	return names
}

// loginNames maps each ACCOUNT@HOST name of a grant to its host.
func loginNames(grant *broker.Grant, hosts []statement.HostName) map[string]statement.HostName {
	names := map[string]statement.HostName{}
	for _, host := range hosts {
		for _, account := range grant.Logins() {
			names[LoginName(account, string(host))] = host
		}
	}
	return names
}

// Prefer is a comparison function that sorts the best grant for a login first. The best grant is the one that can be
// used soonest. Ties go to the grant that ends last, and then to the one that was requested last.
func Prefer(a, b broker.Grant, now statement.Time) int {
	return cmp.Or(cmp.Compare(max(a.From, now), max(b.From, now)), cmp.Compare(b.Until, a.Until),
		cmp.Compare(b.Asked, a.Asked))
}

func relink(target, link string) error {
	want, _ := os.Stat(target) // if the target is missing, os.Link fails below too
	if have, err := os.Stat(link); err == nil && os.SameFile(have, want) {
		return nil
	}
	if err := atomicfile.RemoveNoSync(link); err != nil {
		return err
	}
	err := os.Link(target, link)
	if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		return nil // a concurrent pim-ssh process has just created the link or removed the grant
	}
	return err
}
