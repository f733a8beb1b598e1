package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// No operator signs for a host of a pool, and whoever has the pool's right chooses its address. So such a host answers
// to its name only, takes no other host's name, and has the labels that the policy gives its pool now.
//
// The provider's signature is verified once, before a host goes into hostsFile: ssh reads that file without a network,
// also when the provider has other keys by then.

// hasPoolToken reports whether this is a host of a pool with that token.
func (h Host) hasPoolToken(token statement.Proof) bool {
	return h.Token.Pool != "" && h.Enrolment.Token.Hash() == token.Hash()
}

// chainForNewHosts fetches the providers' keys for the pools' tokens that this client has not verified before.
func (c *Client) chainForNewHosts(ctx context.Context, known map[statement.HostName]Host,
	shown []openedEnrolment) (policy.Chain, error) {
	var signIns []statement.SignIn
	for _, o := range shown {
		enrolment, token := o.claim.Unverified()
		if token.Pool != "" && !token.SignIn.IsZero() && !known[token.Name].hasPoolToken(enrolment.Token) {
			signIns = append(signIns, token.SignIn)
		}
	}
	return c.ChainFor(ctx, signIns...)
}

// SignedBy names who let the host in: an operator, or a pool.
func (h Host) SignedBy() string {
	if h.Token.Pool != "" {
		return "pool " + string(h.Token.Pool)
	}
	return string(h.Token.Person)
}

// poolsListedFile has the time of the newest enrolment in a pool, as of the last list of which this client took every
// host. Brokers take an enrolment only in the minute after it was signed, so one from before that time was on that list,
// or its host had left. This keeps brokers from bringing a past host back, without a line for each host that ever left.
const poolsListedFile = "pools-listed"

func (c *Client) readPoolsListed() statement.Time {
	data, _ := os.ReadFile(filepath.Join(c.config.Dir, poolsListedFile)) // missing before the first host of a pool
	listed, _ := statement.ParseTime(strings.TrimSpace(string(data)))
	return listed
}

// writePoolsListed is called with the hosts of a list of which none was ignored.
func (c *Client) writePoolsListed(hosts map[statement.HostName]Host) error {
	before := c.readPoolsListed()
	newest := before
	for _, host := range hosts {
		if host.Token.Pool != "" {
			newest = max(newest, min(host.Enrolment.Created, c.Clock()))
		}
	}
	if newest == before {
		return nil
	}
	return c.write(poolsListedFile, []byte(newest.String()+"\n"))
}

// addPoolHosts adds the hosts of pools that a broker shows to the known ones, and returns their names.
func (c *Client) addPoolHosts(known map[statement.HostName]Host, hosts []shownHost) (names []statement.HostName) {
	if len(hosts) == 0 {
		return nil
	}
	taken, listed, left := limitsBy(withoutPools(known), false).names, c.readPoolsListed(), c.readPoolsLeft()
	for _, host := range hosts {
		name := host.Token.Name
		older, seen := known[name]
		_, isTaken := taken[string(name)]
		isKnown := seen && host.isSameMachine(older)
		var err error
		switch {
		case isTaken:
			err = errors.New("a host that an operator enrolled already uses that name; tell a steward")
		case !isKnown && (seen && !host.isNewerThan(older) || host.Enrolment.Created.Add(maxTokenAhead) < listed):
			err = fmt.Errorf("it is older than hosts that you have already seen, so its machine may have left the "+
				"pool; if an operator confirms that it is genuine, run: rm %s",
				filepath.Join(c.config.Dir, poolsListedFile))
		case !isKnown && host.Enrolment.Created <= left[name]:
			err = fmt.Errorf("you have seen its machine leave the pool; if an operator confirms that it is genuine, "+
				"run: rm %s", filepath.Join(c.config.Dir, poolsLeftFile))
		}
		if err == nil {
			known[name] = c.newerHost(known, host.Host, host.rekeyed)
		} else {
			c.warnOfHost("ignoring the enrolment of %s, listed by a broker: %s", name, err)
		}
		if err == nil || isKnown {
			names = append(names, name)
		}
	}
	return names
}

func withoutPools(known map[statement.HostName]Host) map[statement.HostName]Host {
	others := maps.Clone(known)
	maps.DeleteFunc(others, func(_ statement.HostName, h Host) bool { return h.Token.Pool != "" })
	return others
}

// poolsLeftFile does the work of poolsListedFile between two whole lists. It has, in JSON, the time of the enrolment of
// each host that the client saw leave its pool.
const poolsLeftFile = "pools-left"

func (c *Client) readPoolsLeft() map[statement.HostName]statement.Time {
	var left map[statement.HostName]statement.Time
	data, _ := os.ReadFile(filepath.Join(c.config.Dir, poolsLeftFile)) // usually missing
	if json.Unmarshal(data, &left) != nil || left == nil {
		return map[statement.HostName]statement.Time{}
	}
	return left
}

// forgetDropped forgets the hosts of pools that brokers no longer show. That needs no proof: ssh then refuses the name.
// A removed one is remembered in removedFile.
func (c *Client) forgetDropped(known, shown map[statement.HostName]Host, isCovered func(statement.HostName) bool,
	isWholeList bool) error {
	dropped := map[statement.HostName]statement.Time{}
	for name, h := range known {
		if _, isShown := shown[name]; h.Token.Pool != "" && !isShown && (isCovered(name) || h.removal != nil) {
			// Another command may have saved a host that enrolled after this answer.
			dropped[name] = min(h.Enrolment.Created, c.Clock().Add(-maxTokenAhead))
			delete(known, name)
		}
	}
	if isWholeList || len(dropped) == 0 {
		return nil
	}
	left, listed := c.readPoolsLeft(), c.readPoolsListed()
	maps.Copy(left, dropped)
	maps.DeleteFunc(left, func(_ statement.HostName, at statement.Time) bool { return at.Add(maxTokenAhead) < listed })
	data, err := json.Marshal(left, json.Deterministic(true))
	if err != nil {
		return err
	}
	return c.write(poolsLeftFile, data)
}

// poolPatterns are saved with the hosts. They only make ssh ask about a host that has enrolled since.
func (c *Client) poolPatterns() (patterns []policy.NamePattern) {
	for _, pool := range c.chain.Current().Pools {
		patterns = append(patterns, pool.Names)
	}
	return patterns
}
