package verify

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
)

// Store is one place that has pieces, such as a broker or a folder. It need not be honest.
type Store struct {
	Name string
	// Pieces yields the JSON of each piece that the store has of a recording, in the order of their numbers. An error
	// ends it. Having none is no error.
	Pieces func(Listed) iter.Seq2[[]byte, error]
}

// Limits for one store and recording.
const (
	lookAhead  = 8    // pieces held, so that a few in the wrong order are still played in the right one
	maxUnsound = 1000 // pieces that are unsound or repeated, after which a store is left
)

// piece is a piece that a machine of the recording signed for it.
type piece struct {
	Piece recording.Piece
	recording.Header
	hash statement.Hash
}

// stream is the sound pieces that are still to come from one store.
type stream struct {
	name    string
	next    func() ([]byte, error, bool) // nil after the last
	held    []piece                      // by number
	highest uint64
	unsound int
}

// complaint is something wrong with a piece, and the stores that have it so.
type complaint struct {
	kind   Kind
	number uint64
	what   string
	stores []string
}

// fill reads ahead in a store.
func (r *reader) fill(s *stream) {
	for s.next != nil && len(s.held) < lookAhead {
		data, err, more := s.next()
		if err == nil && more && s.unsound >= maxUnsound {
			err = fmt.Errorf("it sent %d unusable chunks", maxUnsound)
		}
		if err != nil {
			r.remark(r.about().saying(Unavailable, "cannot get all chunks from %s: %v", s.name, err))
		}
		if err != nil || !more {
			s.next = nil
			return
		}
		if !r.hold(s, data) {
			s.unsound++
		}
	}
}

// hold checks a piece, and reports whether it is new and sound.
func (r *reader) hold(s *stream, data []byte) bool {
	p, kind, err := r.check(data)
	switch {
	case err != nil && p.Number == 0:
		r.complain(s, kind, s.highest+1, fmt.Sprintf("is altered and cannot be read: %v", err))
		return false
	case err != nil:
		r.complain(s, kind, p.Number, err.Error())
		return false
	case slices.ContainsFunc(s.held, func(q piece) bool { return q.hash == p.hash }) || slices.Contains(r.previous, p.hash):
		return false
	case p.Number <= r.Pieces:
		r.complain(s, Reordered, p.Number, fmt.Sprintf("arrived after chunk %d, too late to be played from this source", s.highest))
		return false
	case p.Number < s.highest:
		r.complain(s, Reordered, p.Number, fmt.Sprintf("arrived after chunk %d", s.highest))
	}
	s.held = append(s.held, p)
	s.highest = max(s.highest, p.Number)
	slices.SortStableFunc(s.held, func(x, y piece) int { return cmp.Compare(x.Number, y.Number) })
	return true
}

// check verifies one piece by itself. With an error the piece has the header that it claims, if any.
func (r *reader) check(data []byte) (p piece, kind Kind, err error) {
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

// belongsTo names what a header is of, if that is not this recording.
func (r *reader) belongsTo(h recording.Header) string {
	switch {
	case h.Deployment != r.access.chain.Deployment():
		return "another deployment"
	case h.Host != r.rec.Host:
		return "another host, " + string(h.Host)
	case string(h.Grant) != cmp.Or(r.rec.Under, string(r.access.grantID())) || (h.Grant == "" && h.Session != r.access.entry):
		return "another grant or break-glass session, " + cmp.Or(string(h.Grant), h.Session)
	case h.Recording != r.rec.ID:
		return "another recording, " + string(h.Recording)
	case h.Session != r.rec.Session:
		return "another session, " + h.Session
	}
	return ""
}

func (r *reader) complain(s *stream, kind Kind, number uint64, what string) {
	at := slices.IndexFunc(r.complaints, func(c complaint) bool { return c.number == number && c.what == what })
	if at < 0 {
		at = len(r.complaints)
		r.complaints = append(r.complaints, complaint{kind: kind, number: number, what: what})
	}
	if c := &r.complaints[at]; !slices.Contains(c.stores, s.name) {
		c.stores = append(c.stores, s.name)
	}
}

// tellComplaints makes remarks of those up to a number.
func (r *reader) tellComplaints(upTo uint64) {
	slices.SortStableFunc(r.complaints, func(x, y complaint) int { return cmp.Compare(x.number, y.number) })
	for ; len(r.complaints) > 0 && r.complaints[0].number <= upTo; r.complaints = r.complaints[1:] {
		c := r.complaints[0]
		about := r.about()
		about.First = c.number
		about.Last = c.number
		r.remark(about.saying(c.kind, "chunk %d %s (from %s)", c.number, c.what, strings.Join(c.stores, ", ")))
	}
}

// nextPieces takes the different pieces with the lowest number that any store still has.
func (r *reader) nextPieces(streams []*stream) (twins []piece) {
	var lowest uint64
	for _, s := range streams {
		r.fill(s)
		if len(s.held) > 0 {
			lowest = min(cmp.Or(lowest, s.held[0].Number), s.held[0].Number)
		}
	}
	for _, s := range streams {
		for ; len(s.held) > 0 && s.held[0].Number == lowest; s.held = slices.Delete(s.held, 0, 1) {
			if !slices.ContainsFunc(twins, func(p piece) bool { return p.hash == s.held[0].hash }) {
				twins = append(twins, s.held[0])
			}
		}
	}
	return twins
}
