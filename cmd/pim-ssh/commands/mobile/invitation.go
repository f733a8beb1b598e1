package mobile

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

// invitationLife is how long pim-ssh account passkey add waits for the phone.
const invitationLife = 5 * time.Minute

// An invitation lets a phone create one passkey, if it knows the invitation's secret code. The command "pim-ssh account passkey
// add" opens the invitation and waits to receive the passkey's public key. The invitation ends if that command
// disconnects.
//
// The passkey has no rights until the stewards add it to the policy.
type invitation struct {
	person statement.Person
	path   string             // the URL path that contains the hash of the secret code; see invitationPath
	made   chan statement.Key // receives the passkey; closed if a newer invitation replaces this one
}

// invitationPath returns the URL path that "pim-ssh account passkey add" requests in order to open an invitation.
//
// The command authenticates by signing this path, with the same kind of message that it uses to read from brokers
// (statement.Read). This server cannot replay that signature to read from the brokers, because they have no such path.
func invitationPath(code string) string {
	return fmt.Sprintf("/invitation/%x", sha256.Sum256([]byte(code)))
}

// invitations holds the open invitations, at most one per listed user.
type invitations struct {
	mu sync.Mutex // guards the map; only the caller that removes an invitation may send on or close its channel
	of map[statement.Person]*invitation
}

func (is *invitations) add(person statement.Person, path string) *invitation {
	is.mu.Lock()
	defer is.mu.Unlock()
	if is.of == nil {
		is.of = map[statement.Person]*invitation{}
	}
	if older := is.of[person]; older != nil {
		close(older.made)
	}
	is.of[person] = &invitation{person: person, path: path, made: make(chan statement.Key, 1)}
	return is.of[person]
}

// find returns the open invitation with this code, or nil.
func (is *invitations) find(code string) *invitation {
	is.mu.Lock()
	defer is.mu.Unlock()
	path := invitationPath(code)
	for _, i := range is.of {
		if i.path == path {
			return i
		}
	}
	return nil
}

// remove deletes an invitation, and reports whether it was still open.
func (is *invitations) remove(i *invitation) bool {
	is.mu.Lock()
	defer is.mu.Unlock()
	waits := is.of[i.person] == i
	if waits {
		delete(is.of, i.person)
	}
	return waits
}

// invite handles the HTTP request with which "pim-ssh account passkey add" opens an invitation. It sends the response headers
// at once, and keeps the response open. When a phone has created a passkey, it sends the public key as the body.
func (s *server) invite(w http.ResponseWriter, r *http.Request) {
	person, err := s.inviter(r)
	if err != nil {
		s.refuse(w, err)
		return
	}

	i := s.invitations.add(person, r.URL.Path)
	defer s.invitations.remove(i)
	w.Header().Set("Content-Type", "text/plain")
	out := http.NewResponseController(w)
	if out.SetWriteDeadline(time.Now().Add(invitationLife+writeTimeout)) != nil || out.Flush() != nil {
		return
	}

	select {
	case key := <-i.made:
		fmt.Fprint(w, key)
	case <-time.After(invitationLife):
	case <-r.Context().Done():
	}
}

var errNoInviter = broker.Refusef(broker.Denied, "", "the request is not signed by a key that is listed in the policy")

// inviter verifies that a key in the policy signed the request, and returns the key's owner.
func (s *server) inviter(r *http.Request) (statement.Person, error) {
	release, err := s.admitUnauthenticated(r)
	if err != nil {
		return "", err
	}
	defer release()

	data, err := base64.StdEncoding.DecodeString(r.Header.Get(api.HeaderProof))
	if err != nil {
		return "", errNoInviter
	}
	proof, err := statement.ParseProof(data)
	if err != nil {
		return "", errNoInviter
	}
	opened, err := statement.Open(proof)
	read, isRead := opened.Body.(statement.Read)
	if err != nil || !isRead || read.PathAndQuery != r.URL.Path {
		return "", errNoInviter
	}

	// Ignore the error and use the last known policy, so that passkeys can be enrolled while the brokers are down.
	_ = s.chain.update(r.Context())
	chain := s.chain.client("").Chain()
	now := s.env.Clock()
	if read.Deployment != chain.Deployment() || !chain.Current().ListsKey(read.Person, opened.Signers[0].Key) {
		return "", errNoInviter
	}
	if read.Created > now.Add(broker.MaxAhead) || now > read.Created.Add(client.FilingLife) {
		return "", broker.Refusef(broker.Expired, "", "the request was signed at %s, but the mobile approval "+
			"server's clock shows %s", read.Created, now)
	}
	return read.Person, nil
}
