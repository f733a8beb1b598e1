package api

import (
	"context"
	"errors"
	"io"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// ProtocolKeyPipe is the protocol to which POST /v1/key-pipe/{issuer} upgrades: a raw tunnel to the identity provider.
const ProtocolKeyPipe = "pim-key-pipe/1"

// KeyPipe opens a tunnel through a broker to the server that has an identity provider's keys, trying each broker in
// turn. If brokers answer but none can connect, it returns the first one's error, which says what is down. The caller
// closes the pipe.
func (c *Client) KeyPipe(ctx context.Context, issuer statement.IssuerName) (pipe io.ReadWriteCloser, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout) // limits only the setup, not the life of the pipe
	defer cancel()

	err = c.eachBroker(func(address string) error {
		request, err := c.newRequest(ctx, address, http.MethodPost, "/v1/key-pipe/"+string(issuer), nil)
		if err != nil {
			return err
		}
		request.Header.Set("Connection", "Upgrade")
		request.Header.Set("Upgrade", ProtocolKeyPipe)

		response, err := c.http.Do(request)
		if err != nil {
			return err
		}

		var isUpgraded bool
		pipe, isUpgraded = response.Body.(io.ReadWriteCloser)
		if isUpgraded {
			return nil
		}
		if err := readAnswer(response, new([]byte)); err != nil {
			return err
		}
		return errors.New("the broker did not open a tunnel to the identity provider")
	})

	if answer, reached := errors.AsType[*broker.Error](errors.Unwrap(err)); reached {
		return nil, answer
	}
	return pipe, err
}
