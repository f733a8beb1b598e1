package statement

import (
	"fmt"
	"strings"
)

// Session authorises a key to sign API reads, and nothing else, on the user's behalf. It lasts at most 12 hours.
type Session struct {
	Head  `json:",embed"`
	Key   Key  `json:"key"`
	Until Time `json:"until"`
}

func (Session) kind() Kind { return KindSession }

func (s Session) check() error {
	return firstError(
		s.Head.check(KindSession, byPerson),
		checkParses("key", s.Key, ParseKey),
		checkBetween("until", s.Until, s.Created+1, s.Created.Add(MaxSession)),
	)
}

func (s Session) clone() Body { return s }

// Read is a signed message that authenticates one HTTP request, and is valid for at most 60 s. The signature covers the
// method, path, query and body. The request is a GET, or a PUT that stores an invitation for a new host or user.
type Read struct {
	Head         `json:",embed"`
	Method       string `json:"method"`
	PathAndQuery string `json:"path_and_query"`
	BodySHA256   Hash   `json:"body_sha256"`
}

func (Read) kind() Kind { return KindRead }

func (r Read) check() error {
	if err := r.Head.check(KindRead, byEither); err != nil {
		return err
	}
	// PUT is safe to allow, because it only creates the mailbox for an invitation, which gives no access.
	if r.Method != "GET" && r.Method != "PUT" {
		return fmt.Errorf("method %.20q: expected GET or PUT", r.Method)
	}
	if !strings.HasPrefix(r.PathAndQuery, "/") || len(r.PathAndQuery) > maxPath || !only(r.PathAndQuery, printable) {
		return fmt.Errorf("path_and_query %.40q: must start with / and contain only printable ASCII", r.PathAndQuery)
	}
	return nil
}
