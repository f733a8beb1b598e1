package breakglass

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/bounded"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// A kit is stale when the custodians or the hosts that it lists have changed since it was made. Adding a host does not
// make it stale: the same keys open that host, and ssh asks for its fingerprint. A kit's own files say what it has, so
// kits of older releases can be checked too.

// comparedFiles are the kit files that kit.changes reads. hosts.txt exists only if the lists did not fit on page.txt.
var comparedFiles = []string{"known_hosts", "page.txt", "hosts.txt"}

// changes compares the kit in dir with k. It returns the reasons why that kit is stale, and the hosts of k that it does
// not list. If allHosts is set, unlisted hosts are acceptable, but extra hosts make the kit stale. Otherwise k has the
// hosts that the user named, and the kit must list them all.
func (k kit) changes(dir string, allHosts bool) (found []string, unlisted []statement.HostName, err error) {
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
	for _, host := range k.hosts {
		switch lines, has := linesOf[host.name]; {
		case !has && allHosts:
			unlisted = append(unlisted, host.name)
		case !has:
			missing = append(missing, host.name)
		case !host.isIn(lines):
			changed = append(changed, host.name)
		}
		delete(linesOf, host.name)
	}
	if allHosts {
		gone = slices.Sorted(maps.Keys(linesOf))
	}

	found = slices.Concat(named("it is missing", missing), named("it has outdated keys or addresses for", changed),
		named("it still includes the removed", gone))
	if !k.custodiansAreIn(files["page.txt"] + files["hosts.txt"]) {
		found = append(found, "the custodians have changed")
	}
	return found, unlisted, nil
}

// warnOfLeftOut warns about hosts that the existing kit in dir covers, but that the new kit k omits.
func (k kit) warnOfLeftOut(env *cli.Env, dir string) {
	data, _ := readKitFile(dir, "known_hosts") // usually there is no kit yet
	had := linesByHost(string(data))
	for _, host := range k.hosts {
		delete(had, host.name)
	}
	for _, lost := range named("the kit that this replaces in "+dir+" also covered", slices.Sorted(maps.Keys(had))) {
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
// compared if h.addresses is nil.
func (h kitHost) isIn(lines string) bool {
	var keys []statement.Key
	var names []string
	for line := range strings.Lines(lines) {
		list, key, _ := strings.Cut(strings.TrimSpace(line), " ")
		names = strings.Split(list, ",")
		keys = append(keys, statement.Key(key))
	}
	own, _, _ := strings.Cut(h.knownHosts(), " ")
	return sameSet(keys, h.keys) && (h.addresses == nil || sameSet(names, strings.Split(own, ",")))
}

func sameSet[T ~string](a, b []T) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// custodiansAreIn reports whether a kit's printed instructions name k's custodians and quorum. No other file in a kit
// has that information.
func (k kit) custodiansAreIn(printed string) bool {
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

	Unlisted []statement.HostName `json:"unlisted,omitempty"` // hosts not in the kit; ssh asks for their fingerprints
}

func checkKit(env *cli.Env, k kit, dir string, allHosts bool) error {
	changes, unlisted, err := k.changes(dir, allHosts)
	if err != nil {
		return cli.Invalid("specify the kit's folder with --dir", "%s is not a break-glass kit: %v", dir, err)
	}

	if env.JSON() {
		err = env.Term.JSON(checkJSON{dir, changes, unlisted})
	} else if len(changes) == 0 {
		state := term.Cell{Text: "up to date", Tone: term.Good}
		if len(unlisted) > 0 {
			state = term.Cell{Text: "usable, but lacks " + cli.Count(len(unlisted), "host")}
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
	state, err := env.StateDir()
	return filepath.Join(state, "kit"), err
}

// remember saves a local copy of a kit that covers all hosts. The kit itself goes into safes, so later staleness checks
// use this copy.
func remember(env *cli.Env, files map[string]string) error {
	dir, err := lastKitDir(env)
	for _, name := range comparedFiles {
		if err == nil {
			err = cli.WriteFile(filepath.Join(dir, name), []byte(files[name]), 0o600)
		}
	}
	return err
}

// WithKitWarning makes the commands below cmd warn afterwards if the last kit that this account made is stale. That
// reads every saved host, so in a large fleet it is skipped for commands that name or filter hosts.
func WithKitWarning(env *cli.Env, cmd *cobra.Command) *cobra.Command {
	cmd.PersistentPostRun = func(ran *cobra.Command, args []string) {
		isAboutSome := cmd.Name() == "host" && (len(args) > 0 || ran.Flags().Changed("label"))
		if !isAboutSome || !env.IsLargeFleet() {
			warnOfStaleKit(env)
		}
	}
	return cmd
}

// warnOfStaleKit warns if the last kit created here no longer matches the saved policy and hosts. It uses neither the
// brokers nor DNS. It returns false if there is nothing to compare.
func warnOfStaleKit(env *cli.Env) bool {
	dir, err := lastKitDir(env)
	if _, missing := os.Stat(dir); err != nil || missing != nil {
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

	k := kit{Breakglass: *c.Policy().Breakglass}
	for _, name := range lastingHosts(known) {
		host := kitHost{name: name, keys: known[name].Keys}
		if addresses := known[name].Token.Addresses; !slices.ContainsFunc(addresses, needsDNS) {
			host.addresses = addresses
		}
		k.hosts = append(k.hosts, host)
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
