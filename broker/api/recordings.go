package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// Recording identifies a session recording by fields from its chunks' headers. Brokers use it as the key for storing
// the chunks. All fields except Host are reported by the host and unverified.
type Recording struct {
	Host  statement.HostName    `json:"host"`
	Grant broker.GrantID        `json:"grant,omitzero"` // empty for a break-glass session
	Began statement.Time        `json:"began"`
	ID    statement.RecordingID `json:"id"`
}

// RecordingOf returns the recording that a chunk belongs to.
func RecordingOf(h recording.Header) Recording {
	return Recording{Host: h.Host, Grant: h.Grant, Began: h.Began, ID: h.Recording}
}

// NoGrant replaces the grant id in the path of a break-glass recording.
const NoGrant = "breakglass"

// String returns HOST/GRANT/SECONDS/ID.
func (r Recording) String() string {
	return fmt.Sprintf("%s/%s/%d/%s", r.Host, cmp.Or(r.Grant, NoGrant), int64(r.Began), r.ID)
}

// ParseRecording reads what Recording.String returns.
func ParseRecording(s string) (r Recording, err error) {
	parts := strings.SplitN(s, "/", 5)
	if len(parts) != 4 {
		return r, fmt.Errorf("recording %.80q: expected HOST/GRANT/SECONDS/ID", s)
	}

	var errHost, errGrant, errID error
	r.Host, errHost = statement.ParseHostName(parts[0])
	if parts[1] != NoGrant {
		r.Grant, errGrant = broker.ParseGrantID(parts[1])
	}
	seconds, _ := strconv.ParseUint(parts[2], 10, 37) // the comparison with r.String() below catches a parse error
	r.Began = statement.Time(seconds)
	r.ID, errID = statement.ParseRecordingID(parts[3])
	if err = errors.Join(errHost, errGrant, errID); err == nil && (seconds == 0 || r.String() != s) {
		err = fmt.Errorf("recording %.80q: expected its start time in seconds since 1970", s)
	}
	return r, err
}

// Day returns the start of the day in UTC on which the recording began.
func (r Recording) Day() statement.Time { return r.Began - r.Began%statement.Time(statement.Day) }

// Compare orders recordings as brokers list them: by day, host, grant, time and id.
func (r Recording) Compare(o Recording) int {
	return cmp.Or(cmp.Compare(r.Day(), o.Day()), cmp.Compare(r.Host, o.Host), cmp.Compare(r.Grant, o.Grant),
		cmp.Compare(r.Began, o.Began), cmp.Compare(r.ID, o.ID))
}

// RecordingQuery selects the recordings that fit every field that is set.
type RecordingQuery struct {
	Grant broker.GrantID
	Host  statement.HostName
	From  statement.Time // earliest start of a recording, by the host's clock
	To    statement.Time // recordings must have started before this time
	After Recording      // the last recording of the previous page
}

func (q RecordingQuery) encode() string {
	query := fmt.Sprintf("?grant=%s&host=%s&from=%d&to=%d", q.Grant, q.Host, int64(max(q.From, 0)), int64(max(q.To, 0)))
	if q.After != (Recording{}) {
		query += "&after=" + q.After.String()
	}
	return query
}

// Recordings is one page of GET /v1/recordings.
type Recordings struct {
	Recordings []Recording            `json:"recordings"`
	More       bool                   `json:"more"`
	Unanswered []statement.BrokerName `json:"unanswered,omitempty"` // brokers that did not answer, so the page may be incomplete
}

// ChunkKey identifies a chunk within a recording, even if two chunks have the same number.
type ChunkKey struct {
	Number uint64         `json:"number"`
	Sum    statement.Hash `json:"sum"` // hash of the chunk's JSON, including the signature
}

// Compare orders chunks by number, then by hash.
func (k ChunkKey) Compare(o ChunkKey) int {
	return cmp.Or(cmp.Compare(k.Number, o.Number), bytes.Compare(k.Sum[:], o.Sum[:]))
}

func (k ChunkKey) encode() string { return fmt.Sprintf("?number=%d&sum=%s", k.Number, k.Sum) }

// StoredChunk is a chunk with the metadata that a broker keeps for it.
type StoredChunk struct {
	Key      ChunkKey        `json:"key"`
	Received statement.Time  `json:"received"` // by the broker's clock; retention counts from this time
	Piece    recording.Piece `json:"piece"`
}

// ChunkPage is one page of GET /v1/pieces/…, in the order of their keys.
type ChunkPage struct {
	Pieces     []StoredChunk          `json:"pieces"`
	More       bool                   `json:"more"`
	Unanswered []statement.BrokerName `json:"unanswered,omitempty"` // brokers that did not answer, so the page may be incomplete
}

// PutPiece uploads one of the host's chunks, trying each broker at most once. It returns nil once the chunk is on two
// brokers' disks, or on the only broker's. Sending it again is harmless. After an error of kind broker.Invalid no
// broker will ever accept the chunk; after any other, keep it and retry later.
func (c *Client) PutPiece(ctx context.Context, piece recording.Piece) error {
	body, err := piece.Encode()
	if err != nil {
		return broker.Refusef(broker.Invalid, "", "cannot encode the chunk: %w", err)
	}
	return c.tryAll(ctx, http.MethodPost, "/v1/pieces", body, &struct{}{})
}

// Recordings calls take for each matching recording of which any broker has a chunk, in the order of Recording.Compare,
// until take returns an error. It returns the brokers that did not answer. Only auditors and operators may call it.
func (c *Client) Recordings(ctx context.Context, query RecordingQuery,
	take func(Recording) error) (unanswered []statement.BrokerName, err error) {
	err = pagedList[Recording, Recording]{
		fetch: func(after Recording) ([]Recording, bool, error) {
			var page Recordings
			query.After = after
			err := c.get(ctx, "/v1/recordings"+query.encode(), &page)
			unanswered = lists.SortedSet(append(unanswered, page.Unanswered...))
			return page.Recordings, page.More, err
		},
		key: func(r Recording) Recording { return r }, compare: Recording.Compare,
	}.each(query.After, func(one Recording) error {
		if _, err := ParseRecording(one.String()); err != nil {
			return errOutOfOrder
		}
		return take(one)
	})
	if err != nil {
		return nil, err
	}
	return unanswered, nil
}

// Pieces calls take for each chunk of a recording that any broker has, in ascending order, until take returns an error.
// If two different chunks have the same number, take gets both. Neither the chunks nor their order are verified. It
// returns the brokers that did not answer. Only auditors and operators may call it.
func (c *Client) Pieces(ctx context.Context, of Recording,
	take func(recording.Piece) error) (unanswered []statement.BrokerName, err error) {
	err = pagedList[StoredChunk, ChunkKey]{
		fetch: func(after ChunkKey) ([]StoredChunk, bool, error) {
			page, err := c.Get[ChunkPage](ctx, "/v1/pieces/"+of.String()+after.encode())
			unanswered = lists.SortedSet(append(unanswered, page.Unanswered...))
			return page.Pieces, page.More, err
		},
		key: func(p StoredChunk) ChunkKey { return p.Key }, compare: ChunkKey.Compare,
	}.each(ChunkKey{}, func(one StoredChunk) error { return take(one.Piece) })
	if err != nil {
		return nil, err
	}
	return unanswered, nil
}
