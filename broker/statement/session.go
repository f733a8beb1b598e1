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

// Read authenticates one HTTP request for at most 60 s: a GET, or a PUT to a mailbox. It covers the method, the path
// with query, and the body.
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
	if r.Method != "GET" && r.Method != "PUT" { // PUT only creates a mailbox, which gives no access
		return fmt.Errorf("method %.20q: expected GET or PUT", r.Method)
	}
	if !strings.HasPrefix(r.PathAndQuery, "/") || len(r.PathAndQuery) > maxPath || !only(r.PathAndQuery, printable) {
		return fmt.Errorf("path_and_query %.40q: must start with / and contain only printable ASCII", r.PathAndQuery)
	}
	return nil
}
