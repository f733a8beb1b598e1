package client

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// hostsFile has a line for each signed statement about a host: the names that ssh may look for it by, and the proof.
// The enrolment comes first, then the host's newest report of its keys, then its removal. Removed hosts outside
// pools stay in the file, so that their enrolment is not believed when a broker shows it again.
const hostsFile = "hosts"

// everyHost as a name asks for all hosts.
const everyHost = ""

// KnownHosts returns the hosts that Hosts has seen and that answer to a name, or all of them for "". It asks no broker.
func (c *Client) KnownHosts(name string) (map[statement.HostName]Host, error) {
	known, err := c.readHosts(name)
	maps.DeleteFunc(known, func(_ statement.HostName, host Host) bool { return host.removal != nil })
	return known, err
}

// HasSeenHost reports whether a client with this Config.Dir has seen a host of that name, or a pool that has it.
// It verifies nothing, so it answers also when Open fails.
func HasSeenHost(dir, name string) bool {
	data, _ := os.ReadFile(filepath.Join(dir, hostsFile)) // a file that cannot be read names no host
	for line := range strings.Lines(string(data)) {
		if names, _, _ := strings.Cut(line, " "); anyNamed(strings.Split(names, ","), name) ||
			policy.NamePattern(names).Matches(hostaddr.Normalize(name)) {
			return true
		}
	}
	return false
}

func (c *Client) writeHosts(known map[statement.HostName]Host) error {
	lines := bytes.NewBuffer(poolLines(c.chain.Current()))
	for _, name := range slices.Sorted(maps.Keys(known)) {
		host := known[name]
		for _, proof := range []*statement.Proof{&host.proof, host.report, host.removal} {
			if proof == nil {
				continue
			}
			line, err := json.Marshal(proof)
			if err != nil {
				return err
			}
			fmt.Fprintf(lines, "%s %s\n", strings.Join(host.Names(), ","), line)
		}
	}
	return c.write(hostsFile, lines.Bytes())
}

// readHosts verifies the hosts file again, and passes over what does not verify. It does not parse the lines of hosts
// with other names than the one asked for: ssh asks at every connection, and signatures cost time.
func (c *Client) readHosts(asked string) (map[statement.HostName]Host, error) {
	known := map[statement.HostName]Host{}
	data, err := os.ReadFile(filepath.Join(c.config.Dir, hostsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return known, nil
	}
	if err != nil {
		return nil, err
	}
	var proofs []statement.Proof
	for line := range bytes.Lines(data) {
		names, rest, _ := strings.Cut(strings.TrimSuffix(string(line), "\n"), " ")
		if asked != everyHost && !anyNamed(strings.Split(names, ","), asked) {
			continue
		}
		if proof, err := statement.ParseProof([]byte(rest)); err == nil {
			proofs = append(proofs, proof)
		}
	}
	var last statement.HostName
	for i, opened := range c.enrolments.open(proofs) {
		proof := proofs[i]
		if host, err := opened.verify(c.chain, true); err == nil {
			last = host.Token.Name
			known[last] = host
			continue
		}
		host, is := known[last]
		if !is {
			continue
		}
		if host, err = host.withKeys(proof); err != nil {
			host, _ = host.withRemoval(c.chain, proof)
		}
		known[last] = host
	}
	// a removed host stays, so that nothing older takes its name
	maps.DeleteFunc(known, func(_ statement.HostName, h Host) bool { return h.removal == nil && !c.stillCounts(h) })
	return known, nil
}
