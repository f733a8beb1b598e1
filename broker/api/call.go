package api

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

func (c *Client) get(ctx context.Context, pathAndQuery string, into any) error {
	return c.call(ctx, http.MethodGet, pathAndQuery, nil, into)
}

// Get sends a GET request and decodes the response as a T. Package auditquery uses it for the routes whose answers
// have types that this package must not import.
func (c *Client) Get[T any](ctx context.Context, pathAndQuery string) (answer T, err error) {
	err = c.get(ctx, pathAndQuery, &answer)
	return answer, err
}

func (c *Client) post(ctx context.Context, path string, body, into any) error {
	return c.sendJSON(ctx, http.MethodPost, path, body, into)
}

func (c *Client) sendJSON(ctx context.Context, method, path string, body, into any) error {
	encoded, err := json.Marshal(body)
	if err != nil {
		return broker.Refusef(broker.Invalid, "", "cannot encode the signed message: %w", err)
	}
	return c.call(ctx, method, path, encoded, into)
}

// call sends a request to one broker after another. It moves on only if a broker is unreachable, silent or unavailable,
// or reports a clock difference. Any other response is final.
//
// If no broker answers, the brokers may be electing a leader, so call keeps retrying for electionTime.
//
// A client with only one address retries only after a TLS handshake timeout. That timeout may not recur: either machine
// may just have stalled briefly, or a load balancer may choose another broker next time.
func (c *Client) call(ctx context.Context, method, pathAndQuery string, body []byte, into any) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	again := time.Now().Add(electionTime)
	pauses := backoff.Pauses{First: firstPause, Max: lastPause}

	for {
		err := c.tryAll(ctx, method, pathAndQuery, body, into)
		mayDiffer := len(c.addresses) > 1 || errors.Is(err, errHandshakeTimeout)
		if !unavailable(err) || errors.As(err, new(*signError)) || !mayDiffer || time.Now().After(again) {
			return err
		}
		if !backoff.Sleep(ctx, backoff.Jitter(pauses.Next())) {
			return err
		}
	}
}

// tryAll sends a request to each broker once, until one answers.
func (c *Client) tryAll(ctx context.Context, method, pathAndQuery string, body []byte, into any) error {
	leader := -1
	err := c.eachBroker(func(address string) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		ctx, stop := c.limitAnswer(ctx, cancel)
		defer stop()
		response, err := c.send(ctx, address, method, pathAndQuery, body)
		if err != nil {
			return err
		}
		leader = slices.Index(c.addresses, response.Header.Get(HeaderLeader))
		return readAnswer(response, into)
	})

	// If the response names a new leader, send the next request there first. Do so only once for each leader, because
	// this client may be unable to reach it.
	if leader >= 0 && !c.isHost && int32(leader) != c.hinted.Swap(int32(leader)) {
		c.first.Store(int32(leader))
	}
	return err
}

// signError means that signing a request failed. No other broker is tried, since that would only prompt the user again.
type signError struct{ error }

// Unwrap returns the cause.
func (u *signError) Unwrap() error { return u.error }

// eachBroker calls the try function for each broker until a broker answers. It starts with the broker that answered
// last. An error that is not a *broker.Error counts as no answer.
func (c *Client) eachBroker(try func(address string) error) error {
	var causes []error
	var wrongClock error
	first := int(c.first.Load())
	for i := range c.addresses {
		at := (first + i) % len(c.addresses)
		err := try(c.addresses[at])
		if IsClockError(err) {
			wrongClock = err
			continue
		}
		if err == nil || (broker.KindOf(err) != "" && !unavailable(err)) {
			c.first.Store(int32(at))
			return err
		}
		causes = append(causes, fmt.Errorf("%s: %w", c.addresses[at], err))
		if errors.As(err, new(*signError)) {
			break
		}
	}

	// Return the clock error only if no broker said that it is unavailable. Such a broker may just be waiting for a
	// leader election, so the caller should retry.
	if wrongClock != nil && !slices.ContainsFunc(causes, unavailable) {
		return wrongClock
	}
	return c.unreachable(causes)
}

// send sends one request to one broker. The caller closes the response's body.
func (c *Client) send(ctx context.Context, address, method, pathAndQuery string, body []byte) (*http.Response, error) {
	request, err := c.newRequest(ctx, address, method, pathAndQuery, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	if method == http.MethodPut && c.reader != nil {
		headers, err := c.reader.sign(method, pathAndQuery, body)
		if err != nil {
			return nil, &signError{err}
		}
		maps.Copy(request.Header, headers)
	}

	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	return c.http.Do(request)
}

// newRequest builds a request to one broker, and signs it if it is a user's GET request.
func (c *Client) newRequest(ctx context.Context, address, method, pathAndQuery string, body io.Reader) (*http.Request,
	error) {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+address+pathAndQuery, body)
	if err != nil {
		return nil, fmt.Errorf("cannot create the HTTP request for %s: %w", pathAndQuery, err)
	}

	if method == http.MethodGet && c.reader != nil {
		headers, err := c.reader.Sign(method, pathAndQuery)
		if err != nil {
			return nil, &signError{err}
		}
		request.Header = headers
	}

	request.Header.Set(HeaderRules, strconv.Itoa(feature.NewestRules))
	if c.unpacks {
		request.Header.Set(HeaderPacked, "1")
	}
	if !c.newest.IsZero() {
		request.Header.Set(HeaderPolicy, c.newest.String())
	}
	if !c.blocks.IsZero() {
		request.Header.Set(HeaderBlocks, c.blocks.String())
	}
	if request.URL.Path == "/v1/policy" {
		request = proving(request, c.known)
	}
	return request, nil
}

// readAnswer decodes a response. With status 200 it fills the into argument, and a *[]byte gets the raw body. Any other
// status becomes a *broker.Error. Unknown fields are ignored, because the broker may be newer. Signed messages in the
// response are still bytes here, and are decoded strictly when they are verified.
func readAnswer(response *http.Response, into any) error {
	defer response.Body.Close()
	limit := maxAnswer
	if strings.HasPrefix(response.Request.URL.Path, "/v1/tile/entries/") {
		limit = logtree.Width * statement.MaxProof // each event of a bundle may hold a policy
	}
	data, err := readBody(response, int64(limit)+1)
	if err != nil {
		return broker.Refusef(broker.Unavailable, "", "cannot read the broker's answer: %w", err)
	}
	if len(data) > limit {
		return broker.Refusef(broker.Invalid, "", "the broker's answer is too large: the limit is %d bytes", limit)
	}

	if response.StatusCode != http.StatusOK {
		return problem(response.StatusCode, data)
	}
	if raw, isRaw := into.(*[]byte); isRaw {
		*raw = data
		return nil
	}
	if err := json.Unmarshal(data, into); err != nil {
		return &broker.Error{Kind: broker.Invalid, Msg: "cannot parse the broker's answer", Hint: "update pim-ssh",
			Err: err}
	}
	return nil
}

// readBody reads at most limit bytes. If the length is known it avoids io.ReadAll, which needs twice the memory.
func readBody(response *http.Response, limit int64) ([]byte, error) {
	if response.ContentLength <= 0 {
		return io.ReadAll(io.LimitReader(response.Body, limit))
	}
	data := make([]byte, min(response.ContentLength, limit))
	_, err := io.ReadFull(response.Body, data)
	return data, err
}
