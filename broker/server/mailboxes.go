package server

import (
	"io"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/server/mailbox"
	"pim-ssh/broker/statement"
)

// putLetter creates a mailbox for an operator or a steward.
func (s *Server) putLetter(_ http.ResponseWriter, r *http.Request) (any, error) {
	body, err := readMailBody(r)
	if err != nil {
		return nil, err
	}
	shown, err := s.openSigned(r, body)
	if err != nil {
		return nil, err
	}

	var creator statement.Person
	err = s.readAs(r.Context(), &shown, func(a personRead) error {
		creator = a.person
		if a.doc.Steward(creator) {
			return nil
		}
		stranger := broker.Refusef(broker.Denied, "ask an operator or a steward", "%s is not an operator or a steward", creator)
		return broker.RequireAdmin(a.doc, creator, stranger, statement.Operator)
	})
	if err != nil {
		return nil, err
	}

	expires, _, err := number(r, "expires")
	if err != nil {
		return nil, err
	}
	id, letter, err := parseMail(r, body)
	if err != nil {
		return nil, err
	}
	return struct{}{}, s.mailboxes.Put(id, mailbox.Letter{Creator: creator, Sealed: letter, Expires: statement.Time(expires),
		Once: r.URL.Query().Get("once") == "true"}, s.now())
}

// readMailbox answers anyone who knows the mailbox's ID.
func (s *Server) readMailbox(_ http.ResponseWriter, r *http.Request) (any, error) {
	id, err := statement.ParseHash(r.PathValue("id"))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	return s.mailboxes.Get(id, s.now())
}

// reply stores a new host's or user's reply to the invitation in a mailbox. The caller only needs to know the mailbox's
// ID. Each mailbox accepts one reply.
func (s *Server) reply(_ http.ResponseWriter, r *http.Request) (any, error) {
	body, err := readMailBody(r)
	if err != nil {
		return nil, err
	}
	id, reply, err := parseMail(r, body)
	if err != nil {
		return nil, err
	}
	return struct{}{}, s.mailboxes.Reply(id, reply, s.now())
}

// withMailboxes wraps a handler so that it refuses every call if the server has no mailbox store.
func (s *Server) withMailboxes(handle handler) handler {
	if s.mailboxes == nil {
		return func(http.ResponseWriter, *http.Request) (any, error) { return nil, errNoRoute }
	}
	return handle
}

func readMailBody(r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(r.Body) // the route limits its size
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "", "cannot read the request: %w", err)
	}
	return body, nil
}

func parseMail(r *http.Request, body []byte) (id statement.Hash, sealed []byte, err error) {
	if id, err = statement.ParseHash(r.PathValue("id")); err == nil {
		err = statement.DecodeStrict(body, &sealed)
	}
	if err != nil {
		return id, nil, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	return id, sealed, nil
}
