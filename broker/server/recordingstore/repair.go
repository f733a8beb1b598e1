package recordingstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const (
	repairTime    = time.Minute // time limit for copying from each broker
	repairsAtOnce = 8           // recordings that are copied in parallel
	recheckDays   = 90          // every chunk is reread once in this many days, to detect bit rot
)

// copied is the content of copied.json: how much of each other broker's journals this broker has copied.
type copied map[statement.BrokerName]progress

type progress struct {
	// Rechecked is the day on which this broker last checked whether any journal is due to be reread. Each journal is
	// reread from its start every recheckDays days.
	Rechecked statement.Time `json:"rechecked"`
	Offsets   api.Journals   `json:"offsets"`
}

// Repair copies the chunks that other brokers have added to their journals since the last call, if this broker lacks
// them. After a failure or timeout, the next call resumes there. Only one call may run at a time.
func (c *Cluster) Repair(ctx context.Context) (failed error) {
	path := filepath.Join(c.Store.config.Dir, "copied.json")
	was := copied{}
	is := copied{}
	behind := map[statement.BrokerName]int64{}
	if readJSON(path, &was) != nil {
		was = copied{} // start over and compare all journals
	}

	for name, from := range c.Others() {
		var err error
		if is[name], behind[name], err = c.follow(ctx, from, was[name]); err != nil {
			failed = errors.Join(failed, fmt.Errorf("from %s: %w", name, err))
		}
	}

	c.mu.Lock()
	c.behind = behind
	c.mu.Unlock()
	if maps.EqualFunc(was, is, func(a, b progress) bool { return a.Rechecked == b.Rechecked && maps.Equal(a.Offsets, b.Offsets) }) {
		return failed
	}
	return errors.Join(failed, writeJSON(path, is))
}

// Behind returns, for each other broker, how many bytes of its journals the last Repair left unread, or -1 if that
// broker did not answer.
func (c *Cluster) Behind() map[statement.BrokerName]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.behind)
}

// follow reads another broker's journals, newest first, and copies the listed chunks that this broker lacks.
func (c *Cluster) follow(ctx context.Context, from policy.Broker, was progress) (is progress, behind int64, failed error) {
	ctx, cancel := context.WithTimeout(ctx, repairTime)
	defer cancel()
	sizes, err := c.Peers.Journals(ctx, from)
	if err != nil {
		return was, -1, err
	}

	is = progress{dayOf(c.Store.config.Now()), api.Journals{}}
	for _, name := range slices.Backward(lists.SortedKeys(sizes)) {
		day, valid := dayIn(name)
		if !valid || c.Store.expired(day) {
			continue
		}
		offset := was.Offsets[name]
		if period := recheckDays * oneDay; (is.Rechecked-day)/period != (was.Rechecked-day)/period {
			offset = 0
		}

		for offset < sizes[name] && ctx.Err() == nil {
			next, err := c.copyPage(ctx, from, name, offset)
			if err != nil || next <= offset {
				failed = cmp.Or(failed, err)
				break
			}
			offset = next
		}
		is.Offsets[name] = offset
		behind += max(0, sizes[name]-offset)
	}

	if ctx.Err() != nil {
		failed = nil
	}
	return is, behind, failed
}

// copyPage copies the chunks listed on one page of a journal, and returns the offset of the next page.
func (c *Cluster) copyPage(ctx context.Context, from policy.Broker, journal string, offset int64) (int64, error) {
	page, err := c.Peers.Journal(ctx, from, journal, offset)
	if err != nil {
		return 0, err
	}
	copying, ctx := errgroup.WithContext(ctx)
	copying.SetLimit(repairsAtOnce)
	for r, keys := range byRecording(page) {
		if _, err := api.ParseRecording(r.String()); err == nil { // validate the name, which is used in a path
			copying.Go(func() error { return c.copyChunks(ctx, from, r, keys) })
		}
	}
	return page.Next, copying.Wait()
}

// copyChunks fetches the given chunks of a recording from another broker, unless this broker has them already. A chunk
// that the other broker has lost is skipped. A third broker's journal lists that chunk too, so it can be copied from
// there.
func (c *Cluster) copyChunks(ctx context.Context, from policy.Broker, r api.Recording, keys []api.ChunkKey) error {
	err := cmp.Or(ctx.Err(), c.Store.withFile(r, func(f *file) error {
		keys = slices.DeleteFunc(keys, func(key api.ChunkKey) bool { _, has := f.find(key); return has })
		return nil
	}))
	slices.SortFunc(keys, api.ChunkKey.Compare)

	for after := (api.ChunkKey{}); err == nil && len(keys) > 0; {
		if after.Number < keys[0].Number {
			after = api.ChunkKey{Number: keys[0].Number}
		}
		if err := c.Store.checkSpace(2*pageBytes, ""); err != nil {
			// Stop before downloading. Otherwise a broker without space would download and discard the same chunks at
			// each Repair.
			return err
		}

		var page api.ChunkPage
		if page, err = c.Peers.Chunks(ctx, from, r, after); err != nil || len(page.Pieces) == 0 {
			break
		}
		if err = c.Store.putCopies(r, page.Pieces); !page.More {
			break
		}
		after = page.Pieces[len(page.Pieces)-1].Key
		keys = slices.DeleteFunc(keys, func(key api.ChunkKey) bool { return key.Compare(after) <= 0 })
	}
	return err
}

func byRecording(page api.Journal) map[api.Recording][]api.ChunkKey {
	keys := map[api.Recording][]api.ChunkKey{}
	for _, e := range page.Pieces {
		keys[e.Recording] = append(keys[e.Recording], e.Key)
	}
	return keys
}
