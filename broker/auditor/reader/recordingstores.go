package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Limits on how many recordings one broker may list for one grant, break-glass session or period.
const (
	maxListed     = 1_000_000
	maxUnanchored = 10_000
	maxPlaces     = 4 // how many entries with the same host and recording ID a broker may list
)

// brokerStore reads recording chunks through one broker. Each broker answers for the whole cluster, but all of them are
// asked, because any one may lie.
type brokerStore struct {
	name   statement.BrokerName
	client *api.Client
	// The broker's entries for each recording of the current grant or session. Recordings.input resets this map.
	places map[recordingKey][]api.Recording
	err    error // why this broker is no longer asked
}

type recordingKey struct {
	host statement.HostName
	id   statement.RecordingID
}

// listedGrants asks every broker for the recordings from the queried period, so that no single broker can hide a grant.
// It returns the recordings' start times, by grant ID.
//
// It cannot filter by user or role, because a broker's list of recordings has neither. It skips the newest recordings,
// whose grants may not be in the log yet.
func (s *Recordings) listedGrants(ctx context.Context) map[string][]statement.Time {
	q := s.auditLog.Question
	grants := map[string][]statement.Time{}
	if q.ID != "" {
		return grants
	}

	settled := s.shared.Now.Add(-accesscheck.Slack)
	query := api.RecordingQuery{Host: q.Host, From: q.Since, To: min(cmp.Or(q.Until, settled), settled)}
	for _, b := range s.brokers {
		seen := 0
		_, err := b.client.Recordings(ctx, query, func(r api.Recording) error {
			seen++
			if seen > maxListed {
				return errEnough
			}
			grants[string(r.Grant)] = append(grants[string(r.Grant)], r.Began)
			return nil
		})
		if !errors.Is(err, errEnough) {
			s.leave(ctx, b, err)
		}
	}

	delete(grants, "") // break-glass recordings have no grant
	return grants
}

// leave stops using a broker if err is not nil, and warns about it.
func (s *Recordings) leave(ctx context.Context, b *brokerStore, err error) {
	if b.err = err; err != nil && ctx.Err() == nil {
		s.auditLog.logs.config.Warn("continuing without the recordings of broker %s: %s", b.name, err)
	}
}

// list asks each broker which recordings it has of a grant or break-glass session. Hosts normally report each
// recording's hash to the audit log, and list returns only the recordings for which the log has no such report.
func (s *Recordings) list(ctx context.Context, g *subject) (all []accesscheck.Listed) {
	query := api.RecordingQuery{Grant: broker.GrantID(g.ID), Host: s.auditLog.Host}
	if g.Kind != summary.ByGrant {
		query = api.RecordingQuery{Host: g.Hosts[0], From: g.From.Add(-accesscheck.Slack), To: g.until.Add(accesscheck.Slack)}
	}

	for _, b := range s.brokers {
		b.places = map[recordingKey][]api.Recording{}
		if b.err != nil {
			continue
		}
		listed, err := b.list(ctx, query, g)
		all = append(all, listed...)
		s.leave(ctx, b, err)
	}
	return all
}

func (b *brokerStore) list(ctx context.Context, query api.RecordingQuery, g *subject) (listed []accesscheck.Listed, err error) {
	seen := 0
	unanchored := 0
	_, err = b.client.Recordings(ctx, query, func(r api.Recording) error {
		key := recordingKey{r.Host, r.ID}
		seen++
		if seen > maxListed || unanchored > maxUnanchored {
			return fmt.Errorf("it lists too many recordings for %s", g.ID)
		}
		if r.Grant != query.Grant || len(b.places[key]) == maxPlaces {
			return nil
		}

		b.places[key] = append(b.places[key], r)
		if g.anchored[r.ID] {
			return nil
		}

		unanchored++
		session, signer, err := b.sessionOf(ctx, r)
		// A reinstalled host uses the IDs of break-glass sessions again, so the machine must match too.
		isOwn := strings.HasPrefix(g.ID, session+"@") && (signer == "" || signer == g.machine)
		if err == nil && (g.Kind == summary.ByGrant || isOwn) {
			listed = append(listed, accesscheck.Listed{ID: r.ID, Host: r.Host, Session: session, Began: r.Began})
		}
		return err
	})
	return listed, err
}

// sessionOf returns the session id in the header of a recording's first chunk, unverified, and the key that signed
// the chunk. The key is empty if the chunk is invalid, which package accesscheck later reports.
func (b *brokerStore) sessionOf(ctx context.Context, r api.Recording) (session string, signer statement.Key, err error) {
	_, err = b.client.Pieces(ctx, r, func(p recording.Piece) error {
		h, _ := p.Claimed()
		session = h.Session
		_, signer, _ = p.Verify()
		return errEnough
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return session, signer, err
}

// Stores returns the places on the brokers from which a recording's chunks can be read. The recording must belong to
// the grant or session that was last passed to s.input.
func (s *Recordings) Stores(ctx context.Context, rec *accesscheck.Recording) (all []accesscheck.Store) {
	for _, b := range s.brokers {
		if rec.Under != "" && b.err == nil && b.places[recordingKey{rec.Host, rec.ID}] == nil {
			s.leave(ctx, b, b.findUnder(ctx, rec))
		}
		for _, place := range b.places[recordingKey{rec.Host, rec.ID}] {
			all = append(all, accesscheck.Store{Name: "broker " + string(b.name),
				Chunks: func(accesscheck.Listed) iter.Seq2[[]byte, error] { return b.chunks(ctx, place) }})
		}
	}
	return all
}

// findUnder locates a recording that the host filed under a different grant (rec.Under) from the grant that allowed the
// session. It asks the broker for that other grant's recordings on the host, and adds them to b.places.
func (b *brokerStore) findUnder(ctx context.Context, rec *accesscheck.Recording) error {
	seen := 0
	known := maps.Clone(b.places)
	_, err := b.client.Recordings(ctx, api.RecordingQuery{Grant: broker.GrantID(rec.Under), Host: rec.Host}, func(r api.Recording) error {
		seen++
		if seen > maxListed {
			return fmt.Errorf("it lists too many recordings for %s", rec.Under)
		}
		if key := (recordingKey{r.Host, r.ID}); known[key] == nil && len(b.places[key]) < maxPlaces {
			b.places[key] = append(b.places[key], r)
		}
		return nil
	})
	return err
}

func (b *brokerStore) chunks(ctx context.Context, of api.Recording) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		err := b.err
		if err == nil {
			_, err = b.client.Pieces(ctx, of, func(p recording.Piece) error {
				data, err := p.Encode()
				if err == nil && !yield(data, nil) {
					return errEnough
				}
				return err
			})
		}

		if broker.KindOf(err) == broker.Unavailable {
			b.err = err // stop using this broker, or every further recording would wait for it
		}
		if err != nil && !errors.Is(err, errEnough) {
			yield(nil, err)
		}
	}
}
