package api

import (
	"context"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Login answers GET /v1/login/{hash}/{host}: what may have made a certificate useless since it was collected.
type Login struct {
	Phase  broker.Phase        `json:"phase,omitzero"` // of the grant; none if brokers know no such grant on this host
	Token  statement.Hash      `json:"token,omitzero"` // of the token that the host is enrolled under; none: it is not
	Policy statement.PolicyRef `json:"policy"`

	Refusal  HostRefusal `json:"refusal,omitzero"`  // why the host would refuse a login under this role now
	Restored bool        `json:"restored,omitzero"` // the grant is from before the newest restore, and so has ended

	HostKeys statement.Hash `json:"host_keys,omitzero" since:"8"` // HashOfKeys, once the host has reported new ones
}

// HashOfKeys identifies a host's SSH keys. A client that has others fetches the host again.
func HashOfKeys(keys []statement.Key) statement.Hash {
	var lines []byte
	for _, key := range keys {
		lines = append(lines, key+"\n"...)
	}
	return statement.HashOf(lines)
}

// Login asks about a grant on one of its hosts. ssh waits for the answer, so Login asks no broker twice and needs no
// signature: the whole hash of the request, of which ids show half, proves that the caller has seen the dossier.
// Brokers of 0.2.0 refuse it as Missing.
func (c *Client) Login(ctx context.Context, request statement.Hash, host statement.HostName) (Login, error) {
	var answer Login
	err := c.tryAll(ctx, http.MethodGet, "/v1/login/"+request.String()+"/"+string(host), nil, &answer)
	return answer, err
}
