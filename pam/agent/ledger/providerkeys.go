package ledger

import (
	"context"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
)

// The ledger caches each identity provider's keys. They come only from pim-keyfetch, which fetches them from the URL in
// the verified policy. pam/follow schedules the fetch and supplies the connection, so it can delay the keys but
// not choose them.

// KeysLife is how long an identity provider's cached keys are trusted for new grants. Brokers can prevent the host from
// refreshing the keys, so this limits how long they can keep a key in use after the provider has withdrawn it.
const KeysLife = 24 * time.Hour

// keysFile stores the identity providers' cached keys across restarts of the agent. It is in /run, because it records
// the boottime of each fetch, which is meaningless after a reboot.
const keysFile = "provider-keys.json"

// keyCopy is the key set that an identity provider published at one moment.
type keyCopy struct {
	Set  policy.KeySet     `json:"set"`
	Wall statement.Time    `json:"fetched"`
	Boot statement.Seconds `json:"boottime"`
}

// savedKeys is the content of keysFile.
type savedKeys struct {
	BootID string                           `json:"boot_id"`
	Copies map[statement.IssuerName]keyCopy `json:"copies"`
}

func (c keyCopy) age(m clock.Moment) time.Duration {
	return max(m.Wall.Sub(c.Wall.Std()), m.Boot-c.Boot.Std())
}

// freshKeys returns the cached key sets that are recent enough to verify new grants.
func (l *Ledger) freshKeys() (sets []policy.KeySet) {
	m := l.clock.Moment()
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, c := range l.keyCopies {
		if c.age(m) < KeysLife {
			sets = append(sets, c.Set)
		}
	}
	return sets
}

// FetchKeys refreshes an identity provider's keys, and then verifies again the grant proofs that were waiting for them.
// It holds no lock while it fetches. The "open" callback should return a connection to the provider, but that
// connection is not trusted.
func (l *Ledger) FetchKeys(ctx context.Context, name statement.IssuerName,
	open func(context.Context, statement.IssuerName) (*net.UnixConn, error)) error {
	began := l.clock.Moment()
	set := policy.KeySet{From: l.Chain().Current().Issuers[name].KeySource()}
	pipe, err := open(ctx, name)
	if err == nil {
		set.Keys, err = l.config.KeyFetcher.Fetch(ctx, set.From, pipe)
		pipe.Close()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	l.mu.Lock()
	l.keyErrors[name] = err
	if err == nil {
		l.keyCopies[name] = keyCopy{set, began.Now(), wholeSeconds(began.Boot)}
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	l.proveWaiting()
	l.saveKeyCopies()
	return nil
}

// saveKeyCopies saves the cached keys of identity providers. It drops the keys of providers that are no longer in the
// policy.
func (l *Ledger) saveKeyCopies() {
	l.saving.Lock()
	defer l.saving.Unlock()
	l.mu.Lock()
	maps.DeleteFunc(l.keyCopies, func(name statement.IssuerName, c keyCopy) bool {
		return c.Set.From != l.chain.Current().Issuers[name].KeySource()
	})
	data, err := json.Marshal(savedKeys{l.config.BootID, l.keyCopies})
	l.mu.Unlock()

	if err == nil {
		err = atomicfile.Write(filepath.Join(l.config.RunDir, keysFile), data, 0o600)
	}
	if err != nil {
		l.log.Error("cannot cache the identity providers' keys; they are fetched again after a restart", "error", err)
	}
}

func (l *Ledger) loadKeyCopies() map[statement.IssuerName]keyCopy {
	var saved savedKeys
	data, err := os.ReadFile(filepath.Join(l.config.RunDir, keysFile))
	if err == nil {
		err = statement.DecodeStrict(data, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Error("cannot read the cached keys of the identity providers; fetching them again", "error", err)
	}
	if err != nil || saved.BootID != l.config.BootID || saved.Copies == nil {
		return map[statement.IssuerName]keyCopy{}
	}
	return saved.Copies
}
