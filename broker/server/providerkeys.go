package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// These constants set when the leader fetches an identity provider's signing keys.
//
// A token with an unknown key triggers an extra fetch. Anyone can send such a token, so extra fetches are rate-limited.
// The limit allows several in a row. If it allowed only one, a stray token just before the provider rotates its keys
// would use that one up, and real users would have to wait.
const (
	keysLookEvery  = 2 * time.Second // how often to check for new issuers and due fetches
	keysFetchEvery = 3600            // seconds between routine fetches
	keysRetryEvery = 60              // seconds before retrying a failed fetch
	keysAskedBurst = 3               // burst of fetches triggered by unknown keys
	keysAskedEvery = time.Minute     // interval between such fetches after the burst
)

// If a message's SSO token is signed with an unknown key, the message waits while the identity provider's keys are
// fetched. These constants limit how long and how many messages may wait. A broker handles only maxSubmissions messages at
// once, so waiting messages could otherwise block those that do not use SSO.
const (
	keysWaitTimeout = 2 * time.Second // ends before a follower that is waiting for the leader's answer gives up
	maxKeysWaiters  = maxSubmissions / 4
)

// providers tracks the leader's fetches of identity provider keys. Only FetchProviderKeys starts a fetch.
type providers struct {
	wake    chan struct{} // signals that a fetch has become due
	waiters atomic.Int32

	mu      sync.Mutex // guards sources and their fields; never held during a call
	sources map[policy.KeySource]*keySource
}

// keySource is the fetch state of one key set URL.
type keySource struct {
	allowance *rate.Limiter
	nextAt    statement.Time // when the next fetch is due
	running   bool
	fetch     *keyFetch      // the running fetch, or else the next one
	fetchedAt statement.Time // start of the last fetch whose keys reached the audit log
	failure   error          // the error of the last fetch, if any
}

// keyFetch is the result of one fetch, once done is closed.
type keyFetch struct {
	done chan struct{}
	err  error
}

// source returns the fetch state of a URL, and creates it if necessary. A new URL is due immediately. The caller holds
// mu.
func (p *providers) source(from policy.KeySource) *keySource {
	if p.sources == nil {
		p.sources = map[policy.KeySource]*keySource{}
	}
	if p.sources[from] == nil {
		p.sources[from] = &keySource{allowance: rate.NewLimiter(rate.Every(keysAskedEvery), keysAskedBurst),
			fetch: &keyFetch{done: make(chan struct{})}}
	}
	return p.sources[from]
}

// FetchProviderKeys fetches the keys of the policy's identity providers and keeps them up to date in the audit log. It
// acts only on the leader, and runs until ctx ends.
func (s *Server) FetchProviderKeys(ctx context.Context) {
	var fetches sync.WaitGroup
	defer fetches.Wait()
	look := time.NewTicker(keysLookEvery)
	defer look.Stop()

	for {
		named := fsm.KeySources(s.member.Chain().Current())
		if len(named) > 0 && s.readAsLeader(ctx, func(*fsm.State) {}) != nil {
			named = nil
		}
		for from, source := range s.providers.start(named, s.now()) {
			fetches.Go(func() { s.fetchKeys(ctx, from, source) })
		}
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		case <-s.providers.wake:
		}
	}
}

// start returns the identity providers' key URLs that are due for a fetch, and marks their fetches as running. The
// "named" set holds the URLs that are still in use. The state of any other URL is deleted.
func (p *providers) start(named map[policy.KeySource]bool, now statement.Time) map[policy.KeySource]*keySource {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.sources, func(from policy.KeySource, _ *keySource) bool { return !named[from] })
	due := map[policy.KeySource]*keySource{}
	for from := range named {
		if source := p.source(from); !source.running && now >= source.nextAt {
			due[from] = source
			source.running = true
		}
	}
	return due
}

// fetchKeys fetches the keys at one URL and proposes them to the cluster, which logs them if they have changed.
func (s *Server) fetchKeys(ctx context.Context, from policy.KeySource, source *keySource) {
	begun := s.now()
	set, err := issuer.Fetch(ctx, from, nil)
	if err == nil {
		if _, err = s.cluster.Propose(ctx, fsm.SetKeys(set, s.now())); err != nil {
			err = fmt.Errorf("cannot store the keys fetched from %s: %w", from.URL, err)
		}
	}

	s.providers.mu.Lock()
	defer s.providers.mu.Unlock()
	if err != nil && source.failure == nil && ctx.Err() == nil {
		s.log.Warn("PROVIDER: cannot fetch the keys of an identity provider; SSO logins work only with the keys that "+
			"are already known",
			"error", err, "hint", "see SSO in pim-brokerd(8)")
	}

	source.running = false
	source.failure = err
	source.nextAt = s.now().Add(keysRetryEvery)
	if err == nil {
		source.fetchedAt = begun
		source.nextAt = begun.Add(keysFetchEvery)
	}

	source.fetch.err = err
	close(source.fetch.done)
	source.fetch = &keyFetch{done: make(chan struct{})}
}

// FailingIssuers reports, for each identity provider with a key URL, whether this broker's last attempt to fetch the
// keys failed. Only the leader fetches keys.
func (s *Server) FailingIssuers() map[statement.IssuerName]bool {
	issuers := s.member.Chain().Current().Issuers
	failing := map[statement.IssuerName]bool{}
	s.providers.mu.Lock()
	defer s.providers.mu.Unlock()
	for name, entry := range issuers {
		if source := s.providers.sources[entry.KeySource()]; entry.KeysURL != "" {
			failing[name] = source != nil && source.failure != nil
		}
	}
	return failing
}

// withProviderKeys calls try(), which identifies the signer of a message. If the message's SSO token was signed by an
// unknown key, the leader fetches the provider's keys and try() runs again.
func (s *Server) withProviderKeys(ctx context.Context, o statement.Opened, try func() error) error {
	err := try()
	if !errors.Is(err, idtoken.ErrNoKey) {
		return err
	}
	signIn := o.Body.Header().SignIn
	token, _ := idtoken.Parse(signIn.Token) // cannot fail, because try() has already parsed the token
	unfetched := s.askLeaderForKeys(ctx, signIn.Issuer, token.Time("iat"))
	if err = try(); errors.Is(err, idtoken.ErrNoKey) { // retry even after an error: another fetch may have brought the key
		return cmp.Or(unfetched, err)
	}
	return err
}

func (s *Server) askLeaderForKeys(ctx context.Context, name statement.IssuerName, issued statement.Time) error {
	if s.peer == nil {
		return s.awaitKeys(ctx, name, issued)
	}
	leader, own, err := s.peer.Leader(ctx)
	switch {
	case err != nil:
		return err
	case own:
		return s.awaitKeys(ctx, name, issued)
	}
	return s.peers.FetchProviderKeys(ctx, leader, name, issued)
}

// peerProviderKeys runs awaitKeys on behalf of a follower that received an SSO token signed by an unknown key.
func (s *Server) peerProviderKeys(_ http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	issued, _, err := number(r, "issued")
	if err != nil {
		return nil, err
	}
	return struct{}{}, s.awaitKeys(r.Context(), statement.IssuerName(r.PathValue("issuer")), statement.Time(issued))
}

// awaitKeys refreshes an identity provider's signing keys for a token that was issued at the given time, and waits
// until they are in the audit log. It returns immediately if the keys have already been fetched since the token was
// issued.
func (s *Server) awaitKeys(ctx context.Context, name statement.IssuerName, issued statement.Time) error {
	from := s.member.Chain().Current().Issuers[name].KeySource()
	if from.URL == "" {
		return nil // the policy lists this issuer's keys, so there is nothing to fetch
	}

	if s.providers.waiters.Add(1) > maxKeysWaiters {
		s.providers.waiters.Add(-1)
		return broker.Refusef(broker.Unavailable, "try again in a moment", "too many SSO logins are waiting for the "+
			"keys of %s", name)
	}
	defer s.providers.waiters.Add(-1)

	fetch, err := s.providers.ask(from, issued, s.now())
	if fetch != nil {
		select {
		case <-fetch.done:
			err = fetch.err
		case <-time.After(keysWaitTimeout):
			err = fmt.Errorf("%s did not respond within %s", from.URL, keysWaitTimeout)
		case <-ctx.Done():
			return broker.Refusef(broker.Unavailable, "try again in a moment", "waiting for the keys of %s: %w", name, ctx.Err())
		}
	}

	switch {
	case errors.Is(err, errKeysJustFetched):
		return api.ProviderRefusal("try again in a minute; if it fails again: pim-ssh login",
			fmt.Sprintf("the SSO token is not signed by any known key of %s, and %v", name, err))
	case err != nil:
		return api.ProviderRefusal("try again in a minute; SSH keys that are listed in the policy work without the "+
			"identity provider",
			fmt.Sprintf("the identity provider %s is down or unreachable from the brokers, and they do not have the "+
				"key that signed this SSO token: %v", name, err))
	}
	return nil
}

var errKeysJustFetched = errors.New("the brokers will not fetch its keys again for at least a minute")

// ask requests fresh keys from an identity provider, and returns the fetch for the caller to wait on. If a fetch is
// already running or due, it returns that fetch. Otherwise it schedules an extra fetch, or returns an error if the rate
// limit forbids that. It returns nil if the keys were already fetched after the token was issued.
func (p *providers) ask(from policy.KeySource, issued, now statement.Time) (*keyFetch, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	source := p.source(from)
	switch {
	// We have fetched the keys since the token was issued, and the token's key was not among them. The provider has
	// withdrawn that key or never had it, so fetching again cannot help.
	case issued.Add(broker.MaxAhead) < source.fetchedAt:
		return nil, nil
	case source.running || now >= source.nextAt:
	case source.allowance.AllowN(now.Std(), 1):
		source.nextAt = 0
	default:
		return nil, cmp.Or(source.failure, errKeysJustFetched)
	}

	select {
	case p.wake <- struct{}{}:
	default:
	}
	return source.fetch, nil
}
