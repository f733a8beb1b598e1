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
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/uplink/link"
)

// When this host fetches a provider's keys. It looks after each frame, so the beats of its broker are its timer.
const (
	// refreshAfter is the age from which a dossier makes the host fetch. The dossier does not wait for that.
	refreshAfter = time.Hour
	// renewAfter is the age at which a host fetches unasked if a role here rests on the provider. So a login right after
	// an approval waits for no provider, and an outage finds a copy with hours left.
	renewAfter  = ledger.KeysLife / 2
	renewSpread = 30 * time.Second // a revision that adds a provider reaches all hosts at once

	// A rotation just after a fetch is followed at once, and a broker cannot make hosts flood the provider.
	fetchBurst = 3
	fetchEvery = time.Minute

	firstFetchPause = 5 * time.Second  // after a fetch that did not help; it doubles
	lastFetchPause  = 10 * time.Minute // but fetchEvery while a dossier waits for a provider that is down

	// unlistedAfter is how long a new key may take to show at all of a provider's servers.
	unlistedAfter = 30 * time.Second
)

// providers is how the fetches of each issuer's keys went.
type providers struct {
	wake clock.Event // has fetchKeys look at what is due

	mu        sync.Mutex // guards the rest, and is held while the ledger is asked
	byName    map[statement.IssuerName]*provider
	fetched   chan struct{} // closed when the next fetch ends; nil: nobody waits
	succeeded time.Duration // boottime at which the last fetch ended well
}

// provider is the fetches from one address. Its times are boottimes.
type provider struct {
	from      policy.KeySource
	limit     *rate.Limiter
	isRunning bool
	isAsked   bool // a dossier that rests on it has arrived, or somebody was refused, since the last fetch began
	misses    int  // fetches in a row that failed, or left a dossier waiting
	retryAt   time.Duration
	renewAt   time.Duration // before which it is not fetched unasked
	failure   error         // of the last fetch
	unlisted  broker.GrantID
}

// of returns the state of an issuer, which begins anew when the policy moves its keys. The caller holds mu.
func (ps *providers) of(name statement.IssuerName, doc *policy.Document, now time.Duration) *provider {
	from := doc.Issuers[name].KeySource()
	if p := ps.byName[name]; p == nil || p.from != from {
		ps.byName[name] = &provider{from: from, limit: rate.NewLimiter(rate.Every(fetchEvery), fetchBurst),
			renewAt: now + rand.N(renewSpread)}
	}
	return ps.byName[name]
}

// noteForKeys takes note of a frame that the ledger has taken.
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
		f.providers.of(name, f.ledger.Chain().Current(), f.clock.Boot()).isAsked = true
	}
	f.providers.wake.Set()
}

// fetchKeys starts the fetches that are due through a stream's session, until ctx ends. Each has a goroutine, so that a
// provider that is down holds up no other.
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
		p.isAsked = p.isAsked && (len(waiting) > 0 || age > refreshAfter)
		isWanted := len(waiting) > 0 || p.failure != nil || (age > renewAfter && now >= p.renewAt && f.restsOn(doc, name))
		if !p.isRunning && (p.isAsked || (isWanted && now >= p.retryAt)) && p.limit.AllowN(time.Unix(0, 0).Add(now), 1) {
			due[name] = p
			p.isRunning = true
			p.isAsked = false
		}
	}
	return due
}

// waitingFor returns the dossiers that wait for an issuer's keys, the one that came first in front.
func (f *Follower) waitingFor(name statement.IssuerName) []ledger.Waiting {
	found := slices.DeleteFunc(f.ledger.WaitingForKeys(), func(w ledger.Waiting) bool { return w.Issuer != name })
	slices.SortFunc(found, func(a, b ledger.Waiting) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Grant, b.Grant))
	})
	return found
}

// restsOn reports whether a role that reaches this host may need an issuer's tokens.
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

// noteUnlisted raises the alarm if the provider has answered well after a dossier came, and did not list its key.
func (f *Follower) noteUnlisted(name statement.IssuerName, p *provider, waiting []ledger.Waiting, fetchedAt time.Duration) {
	var grant broker.GrantID
	waiting = slices.DeleteFunc(slices.Clone(waiting), func(w ledger.Waiting) bool { return !w.LacksKey })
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
	if ctx.Err() != nil { // the stream has ended, and the next one fetches
		p.isAsked = true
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

// awaitKeys is CatchUp for a host that may have the dossier, and not its keys: it has them fetched, and waits for that.
// It reports whether keys have come just now.
func (f *Follower) awaitKeys(ctx context.Context) bool {
	ps := &f.providers
	since := f.clock.Boot() - time.Second // a fetch may have ended since the caller judged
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
	return ps.succeeded > since || isRunning // one that still runs may have given the ledger its keys
}

// providerFindings says which provider's keys this host lacks. No finding fails a part of grants: those by listed keys
// work as ever.
func (f *Follower) providerFindings() (found []finding.Finding) {
	f.providers.mu.Lock()
	defer f.providers.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(f.providers.byName)) {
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
