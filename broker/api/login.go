package api

import (
	"context"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Login answers GET /v1/login/{hash}/{host}. It lets a client check whether a certificate that it fetched earlier will
// still work.
type Login struct {
	Phase  broker.Phase        `json:"phase,omitzero"` // the grant's phase; empty if there is no such grant on this host
	Token  statement.Hash      `json:"token,omitzero"` // hash of the host's enrolment token; zero if the host is not enrolled
	Policy statement.PolicyRef `json:"policy"`         // without the hash if the policy is private

	Refusal  HostRefusal `json:"refusal,omitzero"`  // why the host would refuse a login under this role now
	Restored bool        `json:"restored,omitzero"` // the grant has ended because the brokers were since restored from a backup

	// Hash of the host's SSH keys (HashOfKeys); set once the host has reported new keys.
	HostKeys statement.Hash `json:"host_keys,omitzero"`
	// Hosts is the hash of the host list (Hosts.Version). It is zero in a fleet of more than SmallFleet hosts.
	Hosts statement.Hash `json:"hosts,omitzero"`
}

// HashOfKeys hashes a host's SSH host keys. A client compares this hash with that of the keys it has stored, and
// fetches the host's keys again if they differ.
func HashOfKeys(keys []statement.Key) statement.Hash {
	var lines []byte
	for _, key := range keys {
		lines = append(lines, key+"\n"...)
	}
	return statement.HashOf(lines)
}

// Login fetches the status of a grant on one of its hosts, just before an SSH login. To avoid delaying ssh, it tries
// each broker only once, and needs no signature.
//
// The caller is authorised by knowing the full hash of the grant's request. Only someone who has seen the grant proof
// knows that hash, because request and grant IDs contain only half of it.
func (c *Client) Login(ctx context.Context, request statement.Hash, host statement.HostName) (Login, error) {
	var answer Login
	err := c.tryAll(ctx, http.MethodGet, "/v1/login/"+request.String()+"/"+string(host), nil, &answer)
	return answer, err
}
