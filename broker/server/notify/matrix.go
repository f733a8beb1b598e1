package notify

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"
)

// matrix is an account on a Matrix homeserver.
type matrix struct {
	*caller
	api            string
	user, password string // without a user, the password is an access token
}

type matrixLogin struct {
	Type       string            `json:"type"`
	Identifier map[string]string `json:"identifier"`
	Password   string            `json:"password"`
	Device     string            `json:"device_id"` // constant, so that restarts do not register new devices
}

type matrixMessage struct {
	Type      string   `json:"msgtype"`
	Body      string   `json:"body"`
	Format    string   `json:"format"`
	Formatted string   `json:"formatted_body"`
	Mentions  struct{} `json:"m.mentions"` // sent empty, so that names in the body do not become mentions
}

// openMatrix reads matrix://USER:PASSWORD@HOST/?rooms=ROOM,ROOM.
func openMatrix(c *caller, u *url.URL, o options) (channel, error) {
	password, _ := u.User.Password()
	m := matrix{c, o.origin(u) + "/_matrix/client/v3/", u.User.Username(), password}
	rooms := o.list("rooms", "room")
	if u.Host == "" || password == "" || (len(rooms) == 0 && (o.has("rooms") || o.has("room"))) {
		return channel{}, errors.New("expected matrix://USER:PASSWORD@HOST/?rooms=ROOM, or matrix://:TOKEN@HOST/?rooms=ROOM")
	}

	for i, room := range rooms {
		if room[0] != '!' && !strings.Contains(room, ":") {
			return channel{}, errors.New("a room alias must include its server: use rooms=#ROOM:SERVER")
		} else if room[0] != '!' && room[0] != '#' {
			rooms[i] = "#" + room
		}
	}

	return channel{tagged, func(ctx context.Context) ([]string, error) {
		if _, err := m.token(ctx); err != nil || len(rooms) > 0 {
			return rooms, err
		}
		return m.joinedRooms(ctx)
	}, m.post}, nil
}

// token returns the access token, logging in if none is cached.
func (m matrix) token(ctx context.Context) (string, error) {
	if m.user == "" {
		return m.password, nil
	} else if token, known := m.learned.Load("token " + m.user); known {
		return token.(string), nil
	}

	r, err := m.postJSON(ctx, m.api+"login", nil, matrixLogin{"m.login.password",
		map[string]string{"type": "m.id.user", "user": m.user}, m.password, "pim-ssh-" + m.name})
	if r.status/100 == 2 {
		r.body = nil // keep the tokens in the body out of error messages
	}
	if err := m.verdict(r, err, r.Token != ""); err != nil {
		return "", fmt.Errorf("login: %w", err)
	}
	m.learned.Store("token "+m.user, r.Token)
	return r.Token, nil
}

func (m matrix) ask(ctx context.Context, method, path string, body []byte) (reply, error) {
	token, err := m.token(ctx)
	if err != nil {
		return reply{}, err
	}
	a, err := m.call(ctx, method, m.api+path, http.Header{"Authorization": {"Bearer " + token}}, body)
	if a.status == http.StatusUnauthorized {
		m.learned.Delete("token " + m.user)
	}
	a.body = bytes.ReplaceAll(a.body, []byte(token), []byte("***"))
	return readReply(a), err
}

func (m matrix) joinedRooms(ctx context.Context) ([]string, error) {
	r, err := m.ask(ctx, http.MethodGet, "joined_rooms", nil)
	if err := m.verdict(r, err, r.Rooms != nil); err != nil {
		return nil, err
	} else if len(r.Rooms) == 0 {
		return nil, errors.New("the account is not in any room: invite it, and add rooms= to the URL")
	}
	for _, id := range r.Rooms {
		m.learned.Store(id, id)
	}
	return r.Rooms, nil
}

// roomVerdict turns the Matrix server's response into an error, like caller.verdict. A failure is permanent only if a
// Matrix error code says that the room is forbidden or unknown, or the message too large. All other failures are
// retried.
func (m matrix) roomVerdict(r reply, err error, confirmed bool) error {
	for _, code := range []string{`"M_FORBIDDEN"`, `"M_NOT_FOUND"`, `"M_TOO_LARGE"`} {
		if r.status/100 == 4 && bytes.Contains(r.body, []byte(code)) {
			return m.verdict(r, err, false, r.status)
		}
	}
	return m.verdict(r, err, confirmed)
}

// join joins a room and returns its ID. The result is cached, because homeservers rate-limit joins.
func (m matrix) join(ctx context.Context, room string) (string, error) {
	if id, known := m.learned.Load(room); known {
		return id.(string), nil
	}
	r, err := m.ask(ctx, http.MethodPost, "join/"+url.PathEscape(room), []byte("{}"))
	if err := m.roomVerdict(r, err, r.RoomID != ""); err != nil {
		return "", fmt.Errorf("joining the room: %w", err)
	}
	m.learned.Store(room, r.RoomID)
	return r.RoomID, nil
}

var untag = strings.NewReplacer("<code>", "> ", "</code>", "")

func (m matrix) post(ctx context.Context, room string, p post) error {
	id, err := m.join(ctx, room)
	if err != nil {
		return err
	}

	body, err := marshal(matrixMessage{Type: "m.text", Body: html.UnescapeString(untag.Replace(p.text())),
		Format: "org.matrix.custom.html", Formatted: strings.ReplaceAll(p.text(), "\n", "<br>")})
	if err != nil {
		return err
	}

	transaction := sha256.Sum256([]byte(p.key + id + p.text())) // the homeserver deduplicates by transaction ID
	r, err := m.ask(ctx, http.MethodPut, fmt.Sprintf("rooms/%s/send/m.room.message/%x", url.PathEscape(id), transaction), body)
	if r.status == http.StatusForbidden { // removed from the room; try to rejoin next time
		m.learned.Delete(room)
	}
	return m.roomVerdict(r, err, r.EventID != "")
}
