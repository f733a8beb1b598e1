package breakglasskit

import (
	"maps"

	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// ErrNoKnownHosts is returned by New if no hosts are saved on this computer.
var ErrNoKnownHosts = cli.Missing("pim-ssh host list; if no broker is reachable, follow the printed instructions of an existing kit",
	"this computer does not know of any enrolled hosts yet")

// chooseHosts returns the hosts for a break-glass kit: the named hosts or, by default, all hosts that are not in a
// pool. It also returns the policy revision from which to take the custodians.
//
// That is normally the current revision. But a removed host gets no policy updates, so it still trusts the custodians
// from the time of its removal. If names[0] is a removed host, chooseHosts therefore returns the revision from that
// time. Only names[0] counts, because a kit has just one set of custodians.
func chooseHosts(c *cli.Connection, names []string) (chosen []client.Host, doc *policy.Document, err error) {
	known, err := knownHosts(c, names)
	if err != nil {
		return nil, nil, err
	}

	doc = c.Policy()
	var missing error
	for i, name := range names {
		host, err := cli.FindHost(known, name)
		if err != nil {
			var former hoststore.Former
			host, former, missing = findRemoved(c, name, err)
			if missing != nil {
				break
			}
			if then, has := c.Chain().At(former.Revision); i == 0 && has && then.Breakglass != nil {
				doc = then
			}
		}
		chosen = append(chosen, host)
	}
	if len(names) == 0 {
		for _, name := range lastingHosts(known) {
			chosen = append(chosen, known[name])
		}
	}

	switch {
	case doc.Breakglass == nil:
		return nil, nil, errNoCustodians
	case len(known) == 0 && len(chosen) == 0 && (len(names) == 0 || c.CheckNotRemoved(names[0]) == nil):
		return nil, nil, ErrNoKnownHosts
	case missing != nil:
		return nil, nil, missing
	case len(chosen) == 0:
		return nil, nil, cli.Usage("pim-ssh breakglass kit HOST", "all hosts are in pools, and a kit only includes pool "+
			"hosts that you name")
	}
	return chosen, doc, nil
}

// knownHosts looks up names among the hosts that are saved on this computer. The result may include other hosts too. If
// names is empty, it returns all saved hosts. It does the same if a name is unknown, because the caller needs the full
// list for its error message.
func knownHosts(c *cli.Connection, names []string) (map[statement.HostName]client.Host, error) {
	all := map[statement.HostName]client.Host{}
	for _, name := range names {
		known, err := c.KnownHosts(name)
		if err != nil || len(known) == 0 {
			return c.KnownHosts("")
		}
		maps.Copy(all, known)
	}
	if len(names) == 0 {
		return c.KnownHosts("")
	}
	return all, nil
}

// findRemoved returns a removed host with the SSH keys that this computer verified while it was enrolled. If there is
// no such host, it returns the error notEnrolled.
func findRemoved(c *cli.Connection, asked string, notEnrolled error) (client.Host, hoststore.Former, error) {
	all := c.RemovedHosts()
	reachable := map[statement.HostName]client.Host{}
	for name, former := range all {
		if len(former.Keys) > 0 && len(former.Addresses) > 0 {
			reachable[name] = client.Host{Keys: former.Keys, Token: statement.HostToken{
				Head: statement.Head{Created: former.At}, Name: name, Addresses: former.Addresses, Pool: former.Pool}}
		}
	}

	host, err := cli.FindHost(reachable, asked)
	if err == nil {
		former := all[host.Token.Name]
		c.Term.Warn("warning: %s; using the SSH host keys that it had then", c.RemovalText(host.Token.Name, former))
		return host, former, nil
	}

	name := statement.HostName(hostaddr.Normalize(asked))
	if former, removed := all[name]; removed {
		return host, former, cli.Missing("run this on the computer that removed it, or use a kit from before the removal",
			"%s; this computer never saw its SSH host keys", c.RemovalText(name, former))
	}
	return host, hoststore.Former{}, notEnrolled
}
