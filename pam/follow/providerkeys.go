package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/uplink/link"
)

// Timing for fetching an identity provider's keys. The host checks what is due after each frame, so the broker's
// heartbeats act as its timer.
const (
	// refreshAfter is how old the cached keys must be for a new grant proof to trigger a fetch. The proof does not wait
	// for that fetch.
	refreshAfter = time.Hour
	// renewAfter is the age at which the keys are fetched in advance, if a role on this host depends on the provider. A
	// login right after an approval then need not wait for the provider, and if the provider goes down, the cached keys
	// are valid for hours more.
	renewAfter  = ledger.KeysLife / 2
	renewSpread = 30 * time.Second // a random delay, so that hosts do not all fetch at once when the policy adds a provider

	// The rate limit for fetching keys, which keeps a broker from making hosts flood the identity provider. A small
	// burst is allowed, so that a host can fetch again at once if the provider rotates its keys just after a fetch.
	fetchBurst = 3
	fetchEvery = time.Minute

	firstFetchPause = 5 * time.Second // the pause after a fetch that failed or lacked a needed key; doubles each time
	// lastFetchPause is the longest pause between retries. While a grant proof waits for a provider that is down, the
	// pause is at most fetchEvery.
	lastFetchPause = 10 * time.Minute

	// unlistedAfter is how long a token's signing key may be missing from the identity provider's published keys before
	// we raise an alert. A new key takes time to reach all of the provider's servers.
	unlistedAfter = 30 * time.Second
)

// providers tracks the key fetches of all identity providers.
type providers struct {
	wake clock.Event // wakes fetchKeys to start the fetches that are due

	mu        sync.Mutex // guards the fields below; held during calls to the ledger
	byName    map[statement.IssuerName]*provider
	fetched   chan struct{} // closed when the next fetch ends; nil if nobody is waiting
	succeeded time.Duration // boottime of the last successful fetch
}

// provider holds the state for fetching one identity provider's keys. The fields retryAt and renewAt are readings of
// the boottime clock.
type provider struct {
	from        policy.KeySource
	limit       *rate.Limiter
	isRunning   bool
	isRequested bool // a fetch was requested since the last one began, for a grant proof or by CatchUp
	misses      int  // consecutive fetches that failed or left a grant proof waiting
	retryAt     time.Duration
	renewAt     time.Duration // the earliest time for a routine renewal
	failure     error         // the error of the last fetch
	unlisted    broker.GrantID
}

// of returns the state of an identity provider, which is reset when the policy changes its key source. The caller holds
// mu.
func (ps *providers) of(name statement.IssuerName, doc *policy.Document, now time.Duration) *provider {
	from := doc.Issuers[name].KeySource()
	if p := ps.byName[name]; p == nil || p.from != from {
		ps.byName[name] = &provider{from: from, limit: rate.NewLimiter(rate.Every(fetchEvery), fetchBurst),
			renewAt: now + rand.N(renewSpread)}
	}
	return ps.byName[name]
}

// noteForKeys is called after each message (frame) from the broker has been handled. If the frame has a grant proof, it
// requests the identity provider keys that the proof needs. In any case it wakes fetchKeys, which starts the fetches
// that are due.
func (f *Follower) noteForKeys(frame watch.Frame) {
	var issuers []statement.IssuerName
	if frame.Dossier != nil && frame.Dossier.Ended == nil {
		issuers = broker.IssuersOf(f.ledger.Chain(), *frame.Dossier)
	}
	f.askForKeys(issuers...)
}

func (f *Follower) askForKeys(issuers ...statement.IssuerName) {
	f.providers.mu.Lock()
	defer f.providers.mu.Unlock()
	for _, name := range issuers {
		f.providers.of(name, f.ledger.Chain().Current(), f.clock.Boot()).isRequested = true
	}
	f.providers.wake.Set()
}

// fetchKeys starts the fetches that are due, using client, until ctx ends. Each runs in its own goroutine, so that a
// provider that is down does not delay the others.
func (f *Follower) fetchKeys(ctx context.Context, client *link.Client) {
	var fetches sync.WaitGroup
	defer fetches.Wait()
	for clock.Await(ctx, f.providers.wake) {
		for name, p := range f.beginDueFetches() {
			fetches.Go(func() { f.endFetch(ctx, name, p, f.ledger.FetchKeys(ctx, name, client.KeyPipe)) })
		}
	}
}

func (f *Follower) beginDueFetches() map[statement.IssuerName]*provider {
	ps := &f.providers
	doc := f.ledger.Chain().Current()
	now := f.clock.Boot()

	ps.mu.Lock()
	defer ps.mu.Unlock()
	maps.DeleteFunc(ps.byName, func(name statement.IssuerName, _ *provider) bool { return doc.Issuers[name].KeysURL == "" })

	due := map[statement.IssuerName]*provider{}
	for name, issuer := range doc.Issuers {
		if issuer.KeysURL == "" {
			continue
		}
		p := ps.of(name, doc, now)
		age := f.ledger.KeysAge(name)
		waiting := f.waitingFor(name)
		f.noteUnlisted(name, p, waiting, now-age)

		p.isRequested = p.isRequested && (len(waiting) > 0 || age > refreshAfter)
		isWanted := len(waiting) > 0 || p.failure != nil || (age > renewAfter && now >= p.renewAt && f.restsOn(doc, name))
		if !p.isRunning && (p.isRequested || (isWanted && now >= p.retryAt)) && p.limit.AllowN(time.Unix(0, 0).Add(now), 1) {
			due[name] = p
			p.isRunning = true
			p.isRequested = false
		}
	}
	return due
}

// waitingFor returns the grant proofs that are waiting for an identity provider's keys, oldest first.
func (f *Follower) waitingFor(name statement.IssuerName) []ledger.Waiting {
	found := slices.DeleteFunc(f.ledger.WaitingForKeys(), func(w ledger.Waiting) bool { return w.Issuer != name })
	slices.SortFunc(found, func(a, b ledger.Waiting) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Grant, b.Grant))
	})
	return found
}

// restsOn reports whether any role that applies to this host may need tokens from the identity provider.
func (f *Follower) restsOn(doc *policy.Document, issuer statement.IssuerName) bool {
	host := f.ledger.Host()
	for name, role := range doc.Roles {
		if role.Hosts.Selects(host.Name, host.Labels) {
			if _, rests := doc.Exposure(name)[issuer]; rests {
				return true
			}
		}
	}
	return false
}

// noteUnlisted raises an alert if a grant proof has an ID token whose signing key the identity provider does not
// publish. The key may simply be new, and not have reached all of the provider's servers yet. So it alerts only if the
// key is still missing in a fetch made at least unlistedAfter after the proof arrived.
func (f *Follower) noteUnlisted(name statement.IssuerName, p *provider, waiting []ledger.Waiting, fetchedAt time.Duration) {
	var grant broker.GrantID
	waiting = lists.Keep(waiting, func(w ledger.Waiting) bool { return w.LacksKey })
	if len(waiting) > 0 && !p.isRunning && fetchedAt >= waiting[0].Since+unlistedAfter {
		grant = waiting[0].Grant
	} else if len(waiting) > 0 && waiting[0].Grant == p.unlisted {
		return
	}
	if grant != "" && grant != p.unlisted {
		f.log.Error("THE BROKERS ACCEPTED A TOKEN WHOSE SIGNING KEY THE IDENTITY PROVIDER DOES NOT PUBLISH", "issuer", name, "grant", grant)
	}
	p.unlisted = grant
}

func (f *Follower) endFetch(ctx context.Context, name statement.IssuerName, p *provider, err error) {
	ps := &f.providers
	now := f.clock.Boot()
	isAwaited := len(f.waitingFor(name)) > 0

	ps.mu.Lock()
	defer ps.mu.Unlock()
	defer ps.wake.Set()
	p.isRunning = false
	if ctx.Err() != nil { // If the connection to the broker ended during the fetch, request the fetch again for the next connection.
		p.isRequested = true
		return
	}
	if err != nil && !f.throttle.Recently("keys\x00"+string(name), clock.LogPause) {
		f.log.Warn("cannot fetch an identity provider's keys", "issuer", name, "error", err)
	} else if err == nil {
		f.log.Info("fetched an identity provider's keys", "issuer", name)
		ps.succeeded = now
	}

	pause := backoff.Pauses{First: firstFetchPause, Max: lastFetchPause}.After(p.misses)
	if err != nil && isAwaited {
		pause = min(pause, fetchEvery)
	}
	p.misses++
	if err == nil && !isAwaited {
		p.misses = 0
	}
	p.failure = err
	p.retryAt = now + pause

	if ps.fetched != nil {
		close(ps.fetched)
		ps.fetched = nil
	}
}

// awaitKeys is the part of CatchUp for grant proofs that lack identity provider keys. It requests a fetch, waits for
// it, and reports whether keys may have just arrived.
func (f *Follower) awaitKeys(ctx context.Context) bool {
	ps := &f.providers
	// Count keys from the last second as new too, because they may have arrived just after the caller decided to
	// refuse.
	since := f.clock.Boot() - time.Second

	ps.mu.Lock()
	if ps.fetched == nil {
		ps.fetched = make(chan struct{})
	}
	fetched := ps.fetched
	ps.mu.Unlock()

	if waiting := f.ledger.WaitingForKeys(); len(waiting) > 0 {
		for _, w := range waiting {
			f.askForKeys(w.Issuer)
		}
		clock.Await(ctx, fetched)
	}

	ps.mu.Lock()
	defer ps.mu.Unlock()
	isRunning := slices.ContainsFunc(slices.Collect(maps.Values(ps.byName)), func(p *provider) bool { return p.isRunning })
	// Also return true while a fetch is running. It may have stored its keys already, without having updated
	// ps.succeeded yet.
	return ps.succeeded > since || isRunning
}

// providerFindings returns doctor findings about identity provider keys that this host lacks. They leave Finding.Fails
// unset, because only grants that rely on SSO are affected. A grant still works if the policy lists the keys of all its
// signers.
func (f *Follower) providerFindings() (found []finding.Finding) {
	f.providers.mu.Lock()
	defer f.providers.mu.Unlock()
	for _, name := range lists.SortedKeys(f.providers.byName) {
		p := f.providers.byName[name]
		if p.unlisted != "" {
			found = append(found, finding.New(finding.ProviderKeyUnlisted, string(name),
				fmt.Sprintf("the brokers accepted a token for %s whose signing key the identity provider %s does not "+
					"publish: the key was withdrawn, or the token is forged", p.unlisted, name),
				fmt.Sprintf("pim-ssh show %s; pim-ssh audit verify; pim-ssh revoke %[1]s", p.unlisted)))
		}
		if p.failure == nil {
			continue
		}

		effect := "new grants that rely on it are on hold"
		if left := ledger.KeysLife - f.ledger.KeysAge(name); left > 0 {
			effect = fmt.Sprintf("the cached keys are valid for less than %d h", left/time.Hour+1)
		}
		id := finding.ProviderUnreachable
		next := "check the identity provider, and that the brokers can reach it: " +
			"see pim-keyfetch(8)"
		if errors.Is(p.failure, link.ErrKeyFetcherDown) {
			id = finding.KeyfetchDown
			next = "systemctl restart pim-keyfetch.socket; for the cause: journalctl -u 'pim-keyfetch@*'"
		}
		found = append(found, finding.New(id, string(name),
			fmt.Sprintf("this host cannot fetch the keys of the identity provider %s (%s; keys listed in the policy "+
				"still work): %v", name, effect, p.failure), next))
	}
	return found
}
