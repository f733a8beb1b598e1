package client

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/client/formerhosts"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// removedFile has the removals that this client has verified. Brokers forget a removal after a month, and hostsFile
// forgets it sooner, but a pool's host can sign new enrolments indefinitely.
//
// The first line is the time up to which removals were pruned, or empty. Each other line is a machine's identity, its
// name, when its pool's token was issued (if known), the expiry of the removal, and the removal, with tabs between them.
//
// Pools can remove any number of machines, so their oldest removals are pruned. A machine gets its token before it is
// removed. So one rule replaces all pruned lines: an unknown machine of a pool needs a token from after the last of them.
const removedFile = "hosts-removed"

// A removal is pruned only beyond both limits, because the rule also refuses a genuine host that returns to its pool
// with such an old token.
const (
	keptPoolRemovals = 2000
	poolRemovalKept  = 30 * statement.Day
)

// removals is the content of removedFile.
type removals struct {
	byIdentity  map[statement.Key]savedRemoval
	lastToken   map[string]statement.Time // by name: the newest token of a removed machine
	prunedUntil statement.Time
	isChanged   bool
}

// savedRemoval is a line of removedFile. It is verified only when its machine appears.
type savedRemoval struct {
	name     string
	token    statement.Time // 0 outside pools, and for a machine that this client never knew
	notAfter statement.Time // brokers accepted the removal no later than this
	proof    string
}

func (c *Client) readRemovals() (*removals, error) {
	data, err := os.ReadFile(filepath.Join(c.config.Dir, removedFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return parseRemovals(string(data)), err
}

// parseRemovals skips damaged lines.
func parseRemovals(text string) *removals {
	all := &removals{byIdentity: map[statement.Key]savedRemoval{}, lastToken: map[string]statement.Time{}}
	first, rest, _ := strings.Cut(text, "\n")
	all.prunedUntil, _ = statement.ParseTime(first)
	for line := range strings.Lines(rest) {
		if f := strings.Split(strings.TrimSuffix(line, "\n"), "\t"); len(f) == 5 {
			token, _ := statement.ParseTime(f[2])
			if notAfter, err := statement.ParseTime(f[3]); err == nil {
				all.byIdentity[statement.Key(f[0])] = savedRemoval{f[1], token, notAfter, f[4]}
				all.lastToken[f[1]] = max(all.lastToken[f[1]], token)
			}
		}
	}
	return all
}

func (all *removals) encode() []byte {
	orEmpty := func(t statement.Time) string {
		if t == 0 {
			return ""
		}
		return t.String()
	}
	text := fmt.Appendln(nil, orEmpty(all.prunedUntil))
	for _, identity := range slices.Sorted(maps.Keys(all.byIdentity)) {
		r := all.byIdentity[identity]
		text = fmt.Appendf(text, "%s\t%s\t%s\t%s\t%s\n", string(identity), r.name, orEmpty(r.token), r.notAfter, r.proof)
	}
	return text
}

// writeRemovals saves the removals. known still has the machines that they removed.
func (c *Client) writeRemovals(all *removals, known map[statement.HostName]Host) error {
	if all.prune(c.chain.Current(), c.Clock()); !all.isChanged {
		return nil
	}
	// First, because an unchanged removedFile makes the next call try again.
	if err := c.writeFormerHosts(all, known); err != nil {
		return err
	}
	return c.write(removedFile, all.encode())
}

// writeFormerHosts saves how to reach the removed machines, for as long as their removals are kept.
func (c *Client) writeFormerHosts(all *removals, known map[statement.HostName]Host) error {
	before, _ := formerhosts.Read(c.config.Dir) // a damaged file is rebuilt from what is still known
	former := formerhosts.Hosts{}
	for identity, saved := range all.byIdentity {
		name := statement.HostName(saved.name)
		host := before[name]
		if host.Identity != identity {
			proof, _ := statement.ParseProof([]byte(saved.proof)) // it was verified before it was saved
			r := removalIn(proof)
			host = formerhosts.Host{Identity: identity, By: r.Person, At: r.Created, Why: r.Why, Revision: r.Policy.Revision}
		}
		if h := known[name]; h.Enrolment.Identity == identity {
			host.Pool, host.Labels, host.Addresses, host.Keys = h.Token.Pool, h.Token.Labels, h.Token.Addresses, h.Keys
		}
		if host.At > former[name].At {
			former[name] = host
		}
	}
	return former.Write(c.config.Dir)
}

// prune drops the oldest removals of hosts of pools.
func (all *removals) prune(doc *policy.Document, now statement.Time) {
	var pooled []statement.Key
	for identity, r := range all.byIdentity {
		if _, isPooled := doc.PoolOf(r.name); isPooled {
			pooled = append(pooled, identity)
		}
	}
	slices.SortFunc(pooled, func(a, b statement.Key) int {
		return cmp.Compare(all.byIdentity[a].notAfter, all.byIdentity[b].notAfter)
	})
	for _, identity := range pooled[:max(0, len(pooled)-keptPoolRemovals)] {
		if notAfter := all.byIdentity[identity].notAfter; notAfter.Add(poolRemovalKept) < now {
			all.prunedUntil, all.isChanged = max(all.prunedUntil, notAfter), true
			delete(all.byIdentity, identity)
		}
	}
}

// issuedAt returns when a host got its token. A machine can sign its own token again, but not its provider's.
func issuedAt(doc *policy.Document, host hostverify.Host) statement.Time {
	token := host.Token().Body()
	if signIn, _ := claims.ReadSignIn(doc, token.Head, host.Token().Signer()); signIn != nil {
		return min(token.Created, signIn.At)
	}
	return token.Created
}

// mayHavePruned reports whether a host's token is so old that its removal may be among the pruned ones.
func (all *removals) mayHavePruned(doc *policy.Document, host hostverify.Host) bool {
	_, isPooled := doc.PoolOf(string(host.Name()))
	return all.prunedUntil != 0 && (isPooled || host.Token().Body().Pool != "") &&
		issuedAt(doc, host) <= all.prunedUntil.Add(maxTokenAhead)
}

// mayHaveToken reports whether a host may use the token of a removed machine, which can sign it for another identity.
func (all *removals) mayHaveToken(doc *policy.Document, host hostverify.Host) bool {
	last := all.lastToken[string(host.Name())]
	return last != 0 && issuedAt(doc, host) <= last || all.mayHavePruned(doc, host)
}

// of returns the removal of a machine, if one is saved and verifies.
func (all *removals) of(chain policy.Chain, identity statement.Key) (statement.Proof, bool) {
	saved, has := all.byIdentity[identity]
	if !has {
		return statement.Proof{}, false
	}
	proof, _ := statement.ParseProof([]byte(saved.proof)) // what does not parse does not verify
	removal, err := hostverify.VerifyRemoval(chain, proof)
	return proof, err == nil && removal.Body().Identity == identity
}

// put saves a verified removal. token is as in savedRemoval.
func (all *removals) put(proof statement.Proof, token statement.Time) {
	named := removalIn(proof)
	line, err := json.Marshal(proof)
	saved := savedRemoval{string(named.Name), token, named.NotAfter, string(line)}
	if err == nil && all.byIdentity[named.Identity] != saved {
		all.byIdentity[named.Identity], all.isChanged = saved, true
		all.lastToken[saved.name] = max(all.lastToken[saved.name], token)
	}
}

// putKnown saves the removals of the known hosts. Versions up to 0.3.0 kept them only in hostsFile.
func (all *removals) putKnown(doc *policy.Document, known map[statement.HostName]Host) {
	for _, host := range known {
		switch {
		case host.removal == nil:
		case host.Token.Pool == "":
			all.put(*host.removal, 0)
		default:
			all.put(*host.removal, issuedAt(doc, host.verified))
		}
	}
}

// removalIn returns what a removal claims. It verifies nothing.
func removalIn(proof statement.Proof) (named statement.Removal) {
	_ = json.Unmarshal(proof.Payload, &named) // one that does not parse names no host
	return named
}

// addRemoval verifies a removal that a broker shows. It applies it to the machine, if that is known, and remembers it.
func (c *Client) addRemoval(removed *removals, known map[statement.HostName]Host, proof statement.Proof, listed uint64) {
	named := removalIn(proof)
	host, isKnown := known[named.Name]
	isThisMachine := isKnown && host.Enrolment.Identity == named.Identity
	if _, isSaved := removed.byIdentity[named.Identity]; isSaved && (!isThisMachine || host.removal != nil) {
		return
	}
	if saved, isValid := removed.of(c.chain, named.Identity); isValid {
		proof = saved
	} else {
		signed, err := signedRemoval(c.chain, proof)
		if err == nil {
			err = c.checkNewStatement(signed, listed)
		}
		if err != nil {
			if isKnown && host.removal == nil && (isThisMachine || signed.signer.Key == "") {
				c.warnOfHost("ignoring a removal of %s, reported by a broker: %s", named.Name, err)
			}
			return
		}
		removed.put(proof, 0)
	}
	if isThisMachine {
		known[named.Name], _ = host.withRemoval(c.chain, proof) // it was verified above
	}
}
