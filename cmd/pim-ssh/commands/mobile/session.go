package mobile

import (
	"context"
	"errors"
	"io"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// The cookies and the ticket that are used for logging in.
//
// A user logs in by signing a message that contains their name, so the server must know the name before it can prepare
// the message. It normally takes the name from personCookie, which an earlier login set. If that cookie is missing or
// names someone else, the passkey signs twice: first to reveal whose it is, and then to log in.
const (
	sessionCookie purpose[session]          = "__Host-session"
	personCookie  purpose[statement.Person] = "__Host-person"
	signInTicket  purpose[ticket]           = "sign-in"
)

const personCookieLife = 400 * statement.Day // the longest cookie lifetime that browsers allow

// session is a user's login, which is stored encrypted in sessionCookie. The Draft field holds the login message, and a
// temporary key with which the server reads from the brokers for this user. The Tap field holds the passkey's signature
// of that message.
type session struct {
	Person statement.Person `json:"person"`
	Draft  client.Draft     `json:"draft"`
	Tap    client.Tap       `json:"tap"`
}

// ticket records what the server asked a passkey to sign.
type ticket struct {
	// Person is the user who is expected to sign. It is "" if we do not know yet who is logging in. Draft is then
	// random data, which the passkey signs only so that we can find its owner.
	Person statement.Person `json:"person,omitzero"`
	Draft  client.Draft     `json:"draft"`
	At     statement.Time   `json:"at"`
}

// tapLife is how many seconds the user has to sign a draft message with their passkey. Brokers would reject an older
// message.
const tapLife = 60

var (
	errSignedOut = errors.New("not logged in")
	errNoTicket  = broker.Refusef(broker.Invalid, "", "the server did not request this signature; reload the page")
	errSlowTap   = broker.Refusef(broker.Expired, "", "the passkey prompt expired after one minute; tap again")
	errUnlisted  = broker.Refusef(broker.Denied, "", "this passkey is not in the policy; a new passkey works once "+
		"the stewards have signed the change")
)

// ask returns the response that makes the browser sign d with the user's passkey. The response includes d in an
// encrypted ticket, which the browser sends back with the signature.
func (s *server) ask(p purpose[ticket], person statement.Person, d client.Draft) (reply, error) {
	sealed, err := p.seal(s.sealer, ticket{person, d, s.env.Clock()})
	return reply{Challenge: d.Challenge(), Ticket: sealed}, err
}

// tapped reads two things from a posted form: a passkey's signature, and the encrypted ticket that says what the server
// asked it to sign. It fails if the ticket is forged or has expired.
func (s *server) tapped(p purpose[ticket], r *http.Request) (ticket, client.Tap, error) {
	t, ok := p.open(s.sealer, r.PostFormValue("ticket"))
	switch {
	case !ok:
		return ticket{}, client.Tap{}, errNoTicket
	case s.env.Clock().Sub(t.At) > tapLife:
		return ticket{}, client.Tap{}, errSlowTap
	}
	return t, tapOf(r), nil
}

func tapOf(r *http.Request) client.Tap {
	return client.Tap{AuthenticatorData: field(r, "authenticator"), ClientData: field(r, "client"), Signature: field(r, "signature")}
}

func (s *server) draftSession(_ http.ResponseWriter, r *http.Request) (reply, error) {
	if person, known := s.readCookie(r, personCookie); known {
		d, err := s.chain.client(person).DraftSession(statement.MaxSession)
		if err != nil {
			return reply{}, err
		}
		return s.ask(signInTicket, person, d)
	}

	nonce := make([]byte, 32)
	if _, err := io.ReadFull(s.env.Random, nonce); err != nil {
		return reply{}, err
	}
	return s.ask(signInTicket, "", client.Draft{Kind: statement.KindSession, Payload: nonce})
}

func (s *server) signIn(w http.ResponseWriter, r *http.Request) (reply, error) {
	t, tap, err := s.tapped(signInTicket, r)
	if err != nil {
		return reply{}, err
	}
	person, err := s.whoTapped(r, t, tap)
	if err != nil {
		return reply{}, err
	}
	if person != t.Person {
		return reply{Message: "Hello, " + string(person) + ". Tap once more to log in."}, s.remember(w, person)
	}

	signed := session{person, t.Draft, tap}
	if _, err := s.resume(r.Context(), signed); err != nil {
		s.log.Info("refused a login", "person", person, "from", r.RemoteAddr, "error", err)
		return reply{}, err
	}
	s.log.Info("user logged in", "person", person, "from", r.RemoteAddr)
	return reply{Reload: true}, errors.Join(s.remember(w, person), s.writeCookie(w, sessionCookie, signed, statement.MaxSession))
}

// whoTapped returns the user whose passkey made the signature in tap. It first tries the user whom we expected,
// t.Person. If that fails, it tries every passkey in the policy. That search is expensive, so it is rate-limited and
// may have to wait its turn.
//
// The error is the same whatever is wrong with the signature.
func (s *server) whoTapped(r *http.Request, t ticket, tap client.Tap) (statement.Person, error) {
	_ = s.chain.update(r.Context()) // if the brokers are down, s.resume reports the error later
	if t.Person != "" && s.chain.client(t.Person).StartSession(t.Draft, tap) == nil {
		return t.Person, nil
	}

	release, err := s.admitUnauthenticated(r)
	if err != nil {
		return "", err
	}
	defer release()
	person, err := client.WhoTapped(s.chain.policy(), t.Draft, tap)
	if err != nil {
		return "", errUnlisted
	}
	return person, nil
}

// resume returns a connection that uses the session. It checks that the brokers still accept the session, and updates
// the policy if theirs differs.
func (s *server) resume(ctx context.Context, signed session) (*cli.Connection, error) {
	c := s.chain.client(signed.Person)
	if err := c.StartSession(signed.Draft, signed.Tap); err != nil {
		return nil, errors.Join(errSignedOut, err)
	}

	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	who, err := brokers.Whoami(ctx)
	if err == nil && who.Policy != c.Chain().Ref() {
		err = errors.Join(s.chain.update(ctx), c.Update(ctx))
	}
	return &cli.Connection{Env: s.env, Client: c}, err
}

// signedIn returns a connection for the logged-in user, and holds a slot in s.readers until release is called. It
// returns errSignedOut if there is no session that the brokers accept.
func (s *server) signedIn(r *http.Request) (c *cli.Connection, release func(), err error) {
	signed, ok := s.readCookie(r, sessionCookie)
	if !ok {
		return nil, nil, errSignedOut
	}
	if release, err = takeSlot(r.Context(), s.readers); err != nil {
		return nil, nil, err
	}

	if c, err = s.resume(r.Context(), signed); err == nil {
		return c, release, nil
	}
	release()
	// The brokers no longer accept the session, so show the login page. If they refuse the new login too, the user sees
	// the reason then.
	if kind := broker.KindOf(err); kind == broker.Denied || kind == broker.Expired {
		err = errSignedOut
	}
	return nil, nil, err
}

func (s *server) remember(w http.ResponseWriter, person statement.Person) error {
	return s.writeCookie(w, personCookie, person, personCookieLife)
}

func signOut(w http.ResponseWriter, r *http.Request) {
	setCookie(w, string(sessionCookie), "", -1)
	setCookie(w, string(personCookie), "", -1)
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

func (s *server) readCookie[T any](r *http.Request, name purpose[T]) (value T, ok bool) {
	cookie, err := r.Cookie(string(name))
	if err != nil {
		return value, false
	}
	return name.open(s.sealer, cookie.Value)
}

func (s *server) writeCookie[T any](w http.ResponseWriter, name purpose[T], value T, life statement.Seconds) error {
	sealed, err := name.seal(s.sealer, value)
	if err == nil {
		setCookie(w, string(name), sealed, life)
	}
	return err
}

// setCookie uses SameSite=Lax, because users arrive through links in notifications. It uses Max-Age instead of Expires,
// so that the phone's clock does not matter.
func setCookie(w http.ResponseWriter, name, value string, life statement.Seconds) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: int(life), Secure: true, HttpOnly: true,
		SameSite: http.SameSiteLaxMode})
}
