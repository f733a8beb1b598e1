package api

import (
	"context"
	"net/http"
	"slices"
	"sync"
)

// IdentityUse is the answer to POST /v1/identity-use.
type IdentityUse struct {
	InUse bool `json:"in_use"`
}

// ClaimIdentity reports whether another machine, such as a clone of this host, seems to be using this host's identity
// key. It asks all brokers whether they have an open watch stream for that key, and makes them close any such stream.
// It fails if no broker answers.
func (c *Client) ClaimIdentity(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()

	answers := make([]IdentityUse, len(c.addresses))
	errs := make([]error, len(c.addresses))
	var asked sync.WaitGroup
	for i, address := range c.addresses {
		asked.Go(func() {
			response, err := c.send(ctx, address, http.MethodPost, "/v1/identity-use", nil)
			if errs[i] = err; err == nil {
				// A broker that answers with an error has reported no stream, so that counts as "not in use".
				_ = readAnswer(response, &answers[i])
			}
		})
	}
	asked.Wait()

	c.Close() // do not keep a connection open to every broker
	if !slices.Contains(errs, nil) {
		return false, c.unreachable(errs)
	}
	return slices.Contains(answers, IdentityUse{InUse: true}), nil
}
