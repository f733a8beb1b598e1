package api

import (
	"compress/gzip"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// HeaderArchived is sent with an archive snapshot. It holds the operator's signed message about the snapshot, as a
// base64-encoded JSON proof.
const HeaderArchived = "PIM-Archived"

// Limits for responses that grow with the fleet: an archive snapshot, or the alert detector's state.
const (
	LargeAnswerTimeout = 10 * time.Minute
	maxLargeAnswer     = 2 << 30 // bytes after decompression
)

// Archived answers GET /v1/archived.
type Archived struct {
	First uint64 `json:"first"` // the index of the first event that this broker still holds
	// Statement is the message in which an operator confirmed that the events before index First are archived. It is
	// nil if this broker still has all events.
	Statement *statement.Proof `json:"statement,omitzero"`
	// Newest is the latest such confirmation that the cluster has accepted. It is newer than Statement if this broker
	// has not deleted the newly archived events yet.
	Newest *statement.Proof `json:"newest,omitzero"`
}

// Archived returns where a broker's copy of the audit log begins.
func (c *Client) Archived(ctx context.Context) (Archived, error) {
	return c.Get[Archived](ctx, "/v1/archived")
}

// UnverifiedCarryover is the archive snapshot that a broker keeps instead of the archived events. carryover.Open
// verifies it.
type UnverifiedCarryover struct {
	Data      []byte
	Statement statement.Proof
}

// Carryover returns a broker's archive snapshot. The error is of kind Missing if the broker has dropped no events.
func (c *Client) Carryover(ctx context.Context) (answer UnverifiedCarryover, err error) {
	ctx, cancel := context.WithTimeout(ctx, LargeAnswerTimeout)
	defer cancel()
	err = c.eachBroker(func(address string) error {
		response, err := c.send(ctx, address, http.MethodGet, "/v1/carryover", nil)
		if err == nil {
			answer, err = readArchiveSnapshot(response)
		}
		return err
	})
	return answer, err
}

// ArchiveSnapshot asks another broker for its archive snapshot.
func (p *Peers) ArchiveSnapshot(ctx context.Context, from policy.Broker) (UnverifiedCarryover, error) {
	ctx, cancel := context.WithTimeout(ctx, LargeAnswerTimeout)
	defer cancel()
	response, err := p.send(ctx, from, "/v1/peer/carryover")
	if err != nil {
		return UnverifiedCarryover{}, err
	}
	return readArchiveSnapshot(response)
}

// Tile asks another broker for a tile of hashes. The caller must check it against a root.
func (p *Peers) Tile(ctx context.Context, from policy.Broker, path string) (data []byte, err error) {
	err = p.get(ctx, from, "/v1/peer/"+path, &data)
	return data, err
}

// History fetches the data that another broker has derived from the audit log, such as its alerts (see package
// history). It is for a broker that cannot rebuild that data itself, because it no longer has the events before the
// given index.
func (p *Peers) History(ctx context.Context, from policy.Broker, first uint64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, LargeAnswerTimeout)
	defer cancel()
	response, err := p.send(ctx, from, fmt.Sprintf("/v1/peer/history?first=%d", first))
	if err != nil {
		return nil, err
	}
	return readLargeAnswer(response)
}

func readArchiveSnapshot(response *http.Response) (answer UnverifiedCarryover, err error) {
	if answer.Data, err = readLargeAnswer(response); err != nil {
		return answer, err
	}
	proof, err := base64.StdEncoding.DecodeString(response.Header.Get(HeaderArchived))
	if err == nil {
		answer.Statement, err = statement.ParseProof(proof)
	}
	if err != nil {
		return answer, broker.Refusef(broker.Invalid, "", "the broker sent its archive snapshot without the "+
			"operator's signed message: %w", err)
	}
	return answer, nil
}

// readLargeAnswer is readAnswer for a gzip file.
func readLargeAnswer(response *http.Response) (data []byte, err error) {
	if response.StatusCode != http.StatusOK {
		return nil, readAnswer(response, nil)
	}
	defer response.Body.Close()
	inflated, err := gzip.NewReader(response.Body)
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(inflated, maxLargeAnswer))
	}
	switch {
	case err != nil:
		return nil, broker.Refusef(broker.Unavailable, "try again in a moment", "cannot read the broker's answer: %w", err)
	case int64(len(data)) == maxLargeAnswer:
		return nil, broker.Refusef(broker.Invalid, "", "the broker's answer is too large: the limit is 2 GiB")
	}
	return data, nil
}
