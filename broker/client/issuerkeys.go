package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json/v2"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
)

// keysDir, in Config.Dir, caches the signing keys that this client fetched from identity providers. It has a file for
// each keys URL, and one for each grant that depends on a token. No key in it comes from a broker. Files are replaced
// atomically, so no lock is needed.
const keysDir = "issuer-keys"

const (
	keysRefresh statement.Seconds = 60 * 60       // keys of this age are fetched again
	keysLife                      = statement.Day // keys of this age are no longer trusted
	fetchPause  statement.Seconds = 60            // how long to wait after a failed fetch

	// maxFetches limits how often one URL is fetched within fetchPause. A token with an unknown key triggers a fetch,
	// and brokers could send any number of such tokens.
	maxFetches   = 4
	maxKeyFiles  = 256             // once keysDir has this many files, no keys are saved for other users' grants
	refreshLimit = 2 * time.Second // timeout for a refresh while the cached keys still work
)

// savedKeys is the content of a file in keysDir.
type savedKeys struct {
	Sets    []policy.KeySet `json:"sets"`
	Fetched statement.Time  `json:"fetched,omitzero"` // when the keys were fetched; zero if the file holds the keys for a single grant
	Failed  statement.Time  `json:"failed,omitzero"`  // when a later fetch last failed
	Until   statement.Time  `json:"until"`            // when the keys stop being trusted
}

// keySource holds the cached keys and the rate limit for one provider's keys URL.
type keySource struct {
	savedKeys
	since   statement.Time // the start of the period in which fetches are counted
	fetches int
	err     error // the result of the last fetch
}

// Chain returns the verified policy history, up to the current revision. The result also holds the identity providers'
// signing keys that the client has fetched within the last day.
func (c *Client) Chain() policy.Chain { return c.chain.WithKeys(c.trustedProviderKeys()) }

func (c *Client) trustedProviderKeys() []policy.KeySet {
	var sets []policy.KeySet
	for _, entry := range c.chain.Current().Issuers {
		if entry.KeysURL == "" {
			continue
		}
		source := c.sourceOf(entry)
		now := c.Clock()
		if source.Fetched <= now.Add(broker.MaxAhead) && now < source.Until {
			sets = append(sets, source.Sets...)
		}
	}
	return sets
}

func (c *Client) sourceOf(entry policy.Issuer) *keySource {
	from := entry.KeySource()
	if c.keySources[from] == nil {
		c.keySources[from] = &keySource{savedKeys: c.readKeys(fileOfSource(from))}
	}
	return c.keySources[from]
}

func fileOfSource(from policy.KeySource) string {
	return statement.HashOf([]byte(from.URL + "\n" + from.CA)).String()
}

// ChainFor is like Chain, but first fetches the keys that the tokens need. It returns an error if a token's signature
// cannot be verified, which is idtoken.ErrNoKey if the key is missing. The chain can still be used for the other
// tokens.
func (c *Client) ChainFor(ctx context.Context, tokens ...statement.SignIn) (policy.Chain, error) {
	var first error
	for _, token := range tokens {
		c.fetchFor(ctx, token)
		_, err := claims.KeyOfToken(c.Chain(), token)
		first = cmp.Or(first, c.explainNoKey(token.Issuer, err))
	}
	return c.Chain(), first
}

// fetchFor fetches the keys of a token's identity provider if the cached keys are old or do not include the token's
// key.
func (c *Client) fetchFor(ctx context.Context, token statement.SignIn) {
	entry := c.chain.Current().Issuers[token.Issuer]
	if entry.KeysURL == "" {
		return
	}

	source := c.sourceOf(entry)
	now := c.Clock()
	_, err := claims.KeyOfToken(c.Chain(), token)
	switch {
	case errors.Is(err, idtoken.ErrNoKey):
		c.fetch(ctx, entry, source)
	case err == nil && now.Sub(source.Fetched) >= keysRefresh && now.Sub(source.Failed) >= fetchPause:
		soon, cancel := context.WithTimeout(ctx, refreshLimit)
		defer cancel()
		if c.fetch(soon, entry, source) && source.err != nil && ctx.Err() == nil {
			c.config.Warn("identity provider %s is not answering, so SSO tokens are verified with the keys fetched at %s: %s", token.Issuer, source.Fetched, source.err)
		}
	}
}

// fetch downloads a provider's keys, subject to a rate limit. It reports whether it made an attempt.
func (c *Client) fetch(ctx context.Context, entry policy.Issuer, source *keySource) bool {
	now := c.Clock()
	if now.Sub(source.since) >= fetchPause || now < source.since {
		source.since = now
		source.fetches = 0
		source.err = nil
	}
	if source.err != nil || source.fetches >= maxFetches {
		return false
	}

	source.fetches++
	set, err := issuer.FetchAsUser(ctx, entry.KeySource())
	name := fileOfSource(entry.KeySource())
	if source.err = err; err == nil {
		source.savedKeys = savedKeys{Sets: []policy.KeySet{set}, Fetched: now, Until: now.Add(keysLife)}
	} else if saved := c.readKeys(name); saved.Fetched > source.Fetched { // another process has fetched newer keys
		source.savedKeys = saved
	}
	if err != nil {
		source.Failed = now
	}

	if len(source.Sets) > 0 {
		c.saveKeys(name, source.savedKeys)
	}
	return true
}

// explainNoKey replaces idtoken.ErrNoKey with an error that explains why the client lacks the provider key that signed
// an SSO token. Other errors are returned unchanged.
func (c *Client) explainNoKey(name statement.IssuerName, err error) error {
	entry := c.chain.Current().Issuers[name]
	if !errors.Is(err, idtoken.ErrNoKey) {
		return err
	}

	refusal := broker.Refusef(broker.Denied, "the user who signed it must log in again with pim-ssh login, and "+
		"repeat the command",
		"%s does not list the key that signed the token; identity providers withdraw old keys when they rotate them", name)
	if entry.KeysURL == "" {
		refusal = broker.Refusef(broker.Denied, "if the identity provider has a new key, ask a steward to add it to "+
			"the policy",
			"none of the keys that the policy lists for %s signed the token", name)
	} else if source := c.sourceOf(entry); errors.As(source.err, new(*tls.CertificateVerificationError)) {
		refusal = broker.Refusef(broker.Unavailable, issuer.CertificateHint, "cannot verify the TLS certificate of %s: %v", name, source.err)
	} else if errors.Is(source.err, issuer.ErrNoUsableKey) {
		refusal = broker.Refusef(broker.Unavailable, "ask the identity provider's administrator to sign tokens with an RSA "+
			"key of 2048 bits or more, or a P-256 key", "the signing keys of %s are not supported: %v", name, source.err)
	} else if source.err != nil {
		refusal = broker.Refusef(broker.Unavailable, "try again when it answers; keys that the policy lists work without it",
			"identity provider %s is not answering, and the token is not signed by any key saved on this computer: %v", name, source.err)
	} else if source.fetches == 0 {
		refusal = broker.Refusef(broker.Unavailable, "pim-ssh status", "the token is not signed by any key of %s "+
			"that is saved on this computer", name)
	}

	refusal.Err = idtoken.ErrNoKey
	return refusal
}

// chainOfDossier is like Chain, but adds the provider keys that were saved when this grant was verified earlier. Those
// keys are not trusted for any other grant.
func (c *Client) chainOfDossier(d broker.Dossier) policy.Chain {
	if len(c.chain.Current().Issuers) == 0 {
		return c.chain
	}
	return c.chain.WithKeys(append(c.trustedProviderKeys(), c.keysOfGrant(d)...))
}

func (c *Client) keysOfGrant(d broker.Dossier) []policy.KeySet {
	if saved := c.readKeys(string(d.Stem().Grant())); c.Clock() < saved.Until {
		return saved.Sets
	}
	return nil
}

// fetchForDossier fetches what the client needs in order to verify a grant proof. If the proof refers to a newer policy
// revision, it updates the policy. It then fetches the identity provider's keys for each SSO token in the proof, unless
// those keys are already saved for this grant.
func (c *Client) fetchForDossier(ctx context.Context, d broker.Dossier) {
	namesNewerRevision := func(p statement.Proof) bool {
		var head statement.Head
		return json.Unmarshal(p.Payload, &head) == nil && c.chain.Place(head.Policy) == policy.Ahead
	}
	if namesNewerRevision(d.Request) || slices.ContainsFunc(d.Decisions, namesNewerRevision) {
		_ = c.Update(ctx) // if this fails, verification will report the missing revision
	}

	if len(broker.IssuersOf(c.chain, d)) == 0 {
		return
	}
	proved := c.chain.WithKeys(c.keysOfGrant(d))
	for _, token := range broker.SignInsOf(d) {
		if _, err := claims.KeyOfToken(proved, token); err != nil {
			c.fetchFor(ctx, token)
		}
	}
}

// keepKeys saves the provider keys that verified a grant, so that it stays verifiable even if the provider rotates them
// or is down. They are kept for a day after the grant ends, because brokers still show it then.
func (c *Client) keepKeys(r Request) {
	if r.Grant == nil || c.Clock() >= r.Grant.Until || len(broker.IssuersOf(c.chain, r.Dossier)) == 0 {
		return
	}

	chain := c.chainOfDossier(r.Dossier)
	sets := c.keysOfGrant(r.Dossier)
	had := len(sets)
	for _, token := range broker.SignInsOf(r.Dossier) {
		entry := chain.Current().Issuers[token.Issuer]
		key, err := claims.KeyOfToken(chain, token)
		if err == nil && !slices.Contains(chain.WithKeys(sets).KeysOf(entry), key) {
			sets = append(sets, policy.KeySet{From: entry.KeySource(), Keys: []idtoken.Key{key}})
		}
	}

	if len(sets) > had && (c.removeOldKeys() < maxKeyFiles || c.Owns(r)) {
		c.saveKeys(string(r.GrantID()), savedKeys{Sets: sets, Until: r.Grant.Until.Add(statement.Day)})
	}
}

// readKeys reads a file in keysDir. If it is missing or damaged, the result is empty, and the keys will be fetched
// again.
func (c *Client) readKeys(name string) savedKeys {
	var saved savedKeys
	if readJSON(filepath.Join(c.config.Dir, keysDir, name), &saved) != nil {
		return savedKeys{}
	}
	return saved
}

func (c *Client) saveKeys(name string, keys savedKeys) {
	data, err := json.Marshal(keys)
	if err == nil {
		err = c.write(filepath.Join(keysDir, name), data)
	}
	if err != nil {
		c.config.Warn("cannot save an identity provider's keys: %s", err)
	}
}

// removeOldKeys removes the expired files in keysDir, and returns how many files are left.
func (c *Client) removeOldKeys() (left int) {
	dir := filepath.Join(c.config.Dir, keysDir)
	files, _ := os.ReadDir(dir) // the directory may not exist yet
	for _, file := range files {
		if until := c.readKeys(file.Name()).Until; until == 0 || c.Clock() < until ||
			os.Remove(filepath.Join(dir, file.Name())) != nil {
			left++
		}
	}
	return left
}
