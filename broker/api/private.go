package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"net/http"
	"net/http/httptrace"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// IsPrivate reports whether brokers hide the policy, and the hashes of its revisions, from unknown callers.
func IsPrivate(chain policy.Chain) bool { return chain.Current().V >= 9 }

// HeaderKnows, in GET /v1/policy, holds the result of ProveKnown.
const HeaderKnows = "PIM-Knows"

// ProveKnown proves to the server with the given TLS key that the caller knows a revision's hash. The proof is useless
// at a server with another key, so a caller may send it to one that it has not authenticated.
func ProveKnown(revision statement.Hash, server statement.Key) statement.Hash {
	return mac(revision, "pim-ssh-policy: "+string(server))
}

// ShownDeployment returns the value of Setup.Deployment. The deployment ID is the hash of the first revision, so it
// must not be shown if the policy is private.
func ShownDeployment(chain policy.Chain) statement.Hash {
	if IsPrivate(chain) {
		return masked(chain.Deployment())
	}
	return chain.Deployment()
}

func masked(deployment statement.Hash) statement.Hash { return mac(deployment, "pim-ssh-setup") }

func mac(key statement.Hash, message string) statement.Hash {
	h := hmac.New(sha256.New, key[:])
	h.Write([]byte(message))
	return statement.Hash(h.Sum(nil))
}

// proving returns a request that gets HeaderKnows once it has a connection, because only then is the server's key known.
func proving(request *http.Request, revision statement.Hash) *http.Request {
	return request.WithContext(httptrace.WithClientTrace(request.Context(), &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			server, _ := PeerKey(got.Conn.(*tls.Conn).ConnectionState()) // no broker accepts a proof for the empty key
			request.Header.Set(HeaderKnows, ProveKnown(revision, server).String())
		},
	}))
}
