package api

import (
	"context"
	"errors"
	"io"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// ProtocolKeyPipe is what the connection of POST /v1/key-pipe/{issuer} is upgraded to: bytes to and from the provider.
const ProtocolKeyPipe = "pim-key-pipe/1"

// KeyPipe has a broker connect this host to the address of an issuer's keys. It tries one broker after the other. If
// one was reached and none has connected, the error is the first answer, which says what is down. The caller closes the
// pipe.
func (c *Client) KeyPipe(ctx context.Context, issuer statement.IssuerName) (pipe io.ReadWriteCloser, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout) // the pipe outlasts it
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
