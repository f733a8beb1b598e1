package accesscheck

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// Store is an untrusted source of chunks, such as a broker or a directory.
type Store struct {
	Name string
	// Chunks yields the JSON of each chunk that the store has of a recording, in numerical order. It stops after an
	// error. Having no chunks is not an error.
	Chunks func(Listed) iter.Seq2[[]byte, error]
}

// Limits that apply while reading one recording's chunks from one store.
const (
	lookAhead        = 8    // chunks to buffer, so that a few out of order are still played in order
	maxInvalidChunks = 1000 // stop reading from a store after it has sent this many invalid or repeated chunks
)

// verifiedChunk is a chunk that has been verified to belong to this recording and to be signed by its host.
type verifiedChunk struct {
	Piece recording.Piece
	recording.Header
	hash statement.Hash
}

// stream holds the remaining chunks from one store.
type stream struct {
	name          string
	next          func() ([]byte, error, bool) // nil once the store is exhausted
	held          []verifiedChunk              // valid chunks that were read ahead, sorted by number
	highest       uint64
	invalidChunks int
}

// chunkProblem is a problem with a chunk, and the stores whose copy has that problem.
type chunkProblem struct {
	kind   Kind
	number uint64
	what   string
	stores []string
}

// fill reads from a store until lookAhead valid chunks are buffered or the store has no more.
func (r *reader) fill(s *stream) {
	for s.next != nil && len(s.held) < lookAhead {
		data, err, more := s.next()
		if err == nil && more && s.invalidChunks >= maxInvalidChunks {
			err = fmt.Errorf("it sent %d unusable chunks", maxInvalidChunks)
		}
		if err != nil {
			r.remark(r.about().withText(Unavailable, "cannot get all chunks from %s: %v", s.name, err))
		}
		if err != nil || !more {
			s.next = nil
			return
		}
		if !r.hold(s, data) {
			s.invalidChunks++
		}
	}
}

// hold buffers a chunk if it is new and valid, and reports whether it did.
func (r *reader) hold(s *stream, data []byte) bool {
	p, kind, err := r.check(data)
	switch {
	case err != nil && p.Number == 0:
		r.queueProblem(s, kind, s.highest+1, fmt.Sprintf("is altered and cannot be read: %v", err))
		return false
	case err != nil:
		r.queueProblem(s, kind, p.Number, err.Error())
		return false
	case slices.ContainsFunc(s.held, func(q verifiedChunk) bool { return q.hash == p.hash }) || slices.Contains(r.previous, p.hash):
		return false
	case p.Number <= r.LastChunk:
		r.queueProblem(s, Reordered, p.Number, fmt.Sprintf("arrived after chunk %d, too late to be played from this source", s.highest))
		return false
	case p.Number < s.highest:
		r.queueProblem(s, Reordered, p.Number, fmt.Sprintf("arrived after chunk %d", s.highest))
	}

	s.held = append(s.held, p)
	s.highest = max(s.highest, p.Number)
	slices.SortStableFunc(s.held, func(x, y verifiedChunk) int { return cmp.Compare(x.Number, y.Number) })
	return true
}

// check verifies one chunk in isolation. On error, p still has the unverified header if that could be parsed.
func (r *reader) check(data []byte) (p verifiedChunk, kind Kind, err error) {
	if p.Piece, err = recording.ParsePiece(data); err != nil {
		return p, Altered, err
	}
	if p.Header, err = p.Piece.Claimed(); err != nil {
		return p, Altered, err
	}

	_, key, err := p.Piece.Verify()
	switch {
	case errors.Is(err, recording.ErrAltered):
		return p, Altered, fmt.Errorf("is altered: %w", err)
	case err != nil:
		return p, Altered, errors.New("is altered: the signature does not match its header")
	}

	if other := r.belongsTo(p.Header); other != "" {
		return p, Foreign, fmt.Errorf("belongs to %s", other)
	}
	if !slices.ContainsFunc(r.rec.machines, func(m *machine) bool { return m.Host.Identity() == key }) {
		return p, Forged, fmt.Errorf("is forged: it is signed by %s, not by %s", key.Fingerprint(), r.rec.Host)
	}
	p.hash = p.Piece.Proof.Hash()
	return p, "", nil
}

// belongsTo returns "" if a header belongs to this recording, and otherwise describes what it belongs to.
func (r *reader) belongsTo(h recording.Header) string {
	switch {
	case h.Deployment != r.access.chain.Deployment():
		return "another deployment"
	case h.Host != r.rec.Host:
		return "another host, " + string(h.Host)
	case string(h.Grant) != cmp.Or(r.rec.Under, string(r.access.grantID())) || (h.Grant == "" && h.Session != r.access.breakglass):
		return "another grant or break-glass session, " + cmp.Or(string(h.Grant), h.Session)
	case h.Recording != r.rec.ID:
		return "another recording, " + string(h.Recording)
	case h.Session != r.rec.Session:
		return "another session, " + h.Session
	}
	return ""
}

func (r *reader) queueProblem(s *stream, kind Kind, number uint64, what string) {
	at := slices.IndexFunc(r.problems, func(c chunkProblem) bool { return c.number == number && c.what == what })
	if at < 0 {
		at = len(r.problems)
		r.problems = append(r.problems, chunkProblem{kind: kind, number: number, what: what})
	}
	if c := &r.problems[at]; !slices.Contains(c.stores, s.name) {
		c.stores = append(c.stores, s.name)
	}
}

// remarkOnProblems emits a remark for each queued problem with a chunk whose number is at most upTo. Problems with later
// chunks stay in the queue.
func (r *reader) remarkOnProblems(upTo uint64) {
	slices.SortStableFunc(r.problems, func(x, y chunkProblem) int { return cmp.Compare(x.number, y.number) })
	for ; len(r.problems) > 0 && r.problems[0].number <= upTo; r.problems = r.problems[1:] {
		c := r.problems[0]
		about := r.about()
		about.First = c.number
		about.Last = c.number
		r.remark(about.withText(c.kind, "chunk %d %s (from %s)", c.number, c.what, strings.Join(c.stores, ", ")))
	}
}

// nextChunks returns the next chunk of the recording, and removes it from every store's buffer. That is the
// lowest-numbered chunk that any store still has. If there are different chunks with that number, it returns all of
// them.
func (r *reader) nextChunks(streams []*stream) (twins []verifiedChunk) {
	var lowest uint64
	for _, s := range streams {
		r.fill(s)
		if len(s.held) > 0 {
			lowest = min(cmp.Or(lowest, s.held[0].Number), s.held[0].Number)
		}
	}

	for _, s := range streams {
		for ; len(s.held) > 0 && s.held[0].Number == lowest; s.held = slices.Delete(s.held, 0, 1) {
			if !slices.ContainsFunc(twins, func(p verifiedChunk) bool { return p.hash == s.held[0].hash }) {
				twins = append(twins, s.held[0])
			}
		}
	}
	return twins
}
