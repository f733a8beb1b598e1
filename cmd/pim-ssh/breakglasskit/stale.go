package breakglasskit

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// This file detects stale break-glass kits. A kit is stale if its custodians, or any host that it lists, have changed
// since it was created. A new host does not make it stale: the same custodian keys work there, and ssh just asks for
// the host's fingerprint. The check reads only the kit's ordinary files, so it also works on kits from older releases.

// comparedFiles are the kit files that kit.changes reads. hosts.txt exists only if the lists did not fit on page.txt.
var comparedFiles = []string{"known_hosts", "page.txt", "hosts.txt"}

// changes compares the stored kit in dir with the up-to-date kit k, and returns the reasons why the stored kit is
// stale.
//
// If allHosts is set, k covers the whole fleet. The stored kit is then stale if it lists a host that no longer exists.
// New hosts do not make it stale, and are returned in unlisted.
//
// If allHosts is not set, k has only the hosts that the user named, and the stored kit is stale if it lacks any of
// them.
func (k Kit) changes(dir string, allHosts bool) (found []string, unlisted []statement.HostName, err error) {
	files := map[string]string{}
	for _, name := range comparedFiles {
		data, err := readKitFile(dir, name)
		if err != nil && (name != "hosts.txt" || !errors.Is(err, fs.ErrNotExist)) {
			return nil, nil, err
		}
		files[name] = string(data)
	}

	linesOf := linesByHost(files["known_hosts"])
	var missing, changed, gone []statement.HostName
	for _, host := range k.Hosts {
		switch lines, has := linesOf[host.Name]; {
		case !has && allHosts:
			unlisted = append(unlisted, host.Name)
		case !has:
			missing = append(missing, host.Name)
		case !host.isIn(lines):
			changed = append(changed, host.Name)
		}
		delete(linesOf, host.Name)
	}
	if allHosts {
		gone = lists.SortedKeys(linesOf)
	}

	found = slices.Concat(named("it is missing", missing), named("it has outdated keys or addresses for", changed),
		named("it still includes the removed", gone))
	if !k.custodiansAreIn(files["page.txt"] + files["hosts.txt"]) {
		found = append(found, "the custodians have changed")
	}
	return found, unlisted, nil
}

// WarnOfLeftOut warns about hosts that the existing kit in dir covers, but that the new kit k omits.
func (k Kit) WarnOfLeftOut(env *cli.Env, dir string) {
	data, _ := readKitFile(dir, "known_hosts") // usually there is no kit yet
	had := linesByHost(string(data))
	for _, host := range k.Hosts {
		delete(had, host.Name)
	}
	for _, lost := range named("the kit that this replaces in "+dir+" also covered", lists.SortedKeys(had)) {
		env.Term.Warn("warning: %s; to cover all hosts again, run the command without HOST", lost)
	}
}

// linesByHost groups the lines of a kit's known_hosts by host name.
func linesByHost(knownHosts string) map[statement.HostName]string {
	linesOf := map[statement.HostName]string{}
	for line := range strings.Lines(knownHosts) {
		if end := strings.IndexAny(line, ", "); end > 0 {
			linesOf[statement.HostName(line[:end])] += line
		}
	}
	return linesOf
}

// isIn reports whether the given known_hosts lines have exactly the host's keys and addresses. Addresses are not
// compared if h.Addresses is nil.
func (h Host) isIn(lines string) bool {
	var keys []statement.Key
	var names []string
	for line := range strings.Lines(lines) {
		list, key, _ := strings.Cut(strings.TrimSpace(line), " ")
		names = strings.Split(list, ",")
		keys = append(keys, statement.Key(key))
	}
	own, _, _ := strings.Cut(h.knownHosts(), " ")
	return sameSet(keys, h.keys) && (h.Addresses == nil || sameSet(names, strings.Split(own, ",")))
}

func sameSet[T ~string](a, b []T) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// custodiansAreIn reports whether a stored kit has all of k's custodians, and requires the same number of them to log
// in. It searches the text of the kit's printed instructions, because no other file in a kit has that information.
func (k Kit) custodiansAreIn(printed string) bool {
	for _, key := range k.Custodians {
		if !strings.Contains(printed, key.Fingerprint()) {
			return false
		}
	}
	return strings.Contains(printed, k.quorum())
}

// named returns one sentence: the given text, followed by the first few host names. It returns nil if there are no
// hosts.
func named(what string, hosts []statement.HostName) []string {
	const most = 10
	if len(hosts) == 0 {
		return nil
	}
	sentence := what + " " + cli.List(hosts[:min(len(hosts), most)])
	if len(hosts) > most {
		sentence += fmt.Sprintf(" and %d more", len(hosts)-most)
	}
	return []string{sentence}
}

// checkJSON is what `breakglass kit --check -o json` prints.
type checkJSON struct {
	Dir     string   `json:"dir"`
	Changes []string `json:"changes"` // empty if the kit is not stale

	// Unlisted names the enrolled hosts that the kit lacks. Custodians can still log in to them, but ssh asks for each
	// host's fingerprint.
	Unlisted []statement.HostName `json:"unlisted,omitempty"`
}

// CheckFolder compares the kit in dir with k, and prints the result. It returns an error if the kit in dir is stale.
func CheckFolder(env *cli.Env, k Kit, dir string, allHosts bool) error {
	changes, unlisted, err := k.changes(dir, allHosts)
	if err != nil {
		return cli.Invalid("specify the kit's folder with --dir", "%s is not a break-glass kit: %v", dir, err)
	}

	if env.JSON() {
		err = env.Term.JSON(checkJSON{dir, changes, unlisted})
	} else if len(changes) == 0 {
		state := term.Cell{Text: "up to date", Tone: term.Good}
		if len(unlisted) > 0 {
			state = term.Cell{Text: "usable, but lacks " + text.Count(len(unlisted), "host")}
		}
		env.Term.Result("%s: %s", dir, state)
		for _, hosts := range named("it does not list", unlisted) {
			env.Term.Info("%s. Custodians can still log in, but need the host's address and fingerprint from an "+
				"operator or its console. A new kit would include them", hosts)
		}
	}

	if len(changes) > 0 {
		return cli.Invalid("pim-ssh breakglass kit --dir "+dir+", for each custodian, and print the new instructions",
			"the kit in %s is stale: %s", dir, strings.Join(changes, "; "))
	}
	return err
}

func lastKitDir(env *cli.Env) (string, error) {
	return env.StatePath("kit")
}

// SaveLast saves a copy of a kit for the whole fleet in the state directory. Later commands use the copy to check
// whether the kit is stale, because the original is locked away in safes.
func SaveLast(env *cli.Env, files map[string]string) error {
	dir, err := lastKitDir(env)
	for _, name := range comparedFiles {
		if err == nil {
			err = cli.WriteFile(filepath.Join(dir, name), []byte(files[name]), 0o600)
		}
	}
	return err
}

// WarnIfStale warns if the last kit created here no longer matches the saved policy and hosts. It uses neither the
// brokers nor DNS. It returns false if there is nothing to compare.
func WarnIfStale(env *cli.Env) bool {
	dir, err := lastKitDir(env)
	if err != nil || !filecheck.Exists(dir) {
		return false
	}
	c, err := env.Offline()
	if err != nil || c.Policy().Breakglass == nil {
		return false
	}
	known, err := c.KnownHosts("")
	if err != nil {
		return false
	}

	k := Kit{Breakglass: *c.Policy().Breakglass}
	for _, name := range lastingHosts(known) {
		host := Host{Name: name, keys: known[name].Keys}
		if addresses := known[name].Token.Addresses; !slices.ContainsFunc(addresses, needsDNS) {
			host.Addresses = addresses
		}
		k.Hosts = append(k.Hosts, host)
	}

	changes, _, err := k.changes(dir, true)
	if len(changes) > 0 {
		env.Term.Warn("the last break-glass kit that you created is stale: %s. To create a new one, run: pim-ssh "+
			"breakglass kit",
			strings.Join(changes, "; "))
	}
	return err == nil
}

func needsDNS(address string) bool { return net.ParseIP(hostaddr.WithoutPort(address)) == nil }

func readKitFile(dir, name string) ([]byte, error) {
	const limit = 256 << 20 // bytes; enough for the keys of a very large fleet
	return bounded.ReadFileUpTo(filepath.Join(dir, name), limit)
}

// ExistsFor reports whether the last kit that this account created is for these custodians.
func ExistsFor(env *cli.Env, custodians policy.Breakglass) bool {
	dir, err := lastKitDir(env)
	page, _ := readKitFile(dir, "page.txt") // a missing file reads as empty, so no custodian matches
	rest, _ := readKitFile(dir, "hosts.txt")
	return err == nil && Kit{Breakglass: custodians}.custodiansAreIn(string(page)+string(rest))
}
