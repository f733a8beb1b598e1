package notify

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// caller makes the requests of one chat, and reads the answers of chat services.
type caller struct {
	httpSender
	name    string
	learned sync.Map // what a service said once, and need not be asked again
}

func newCaller(e Endpoint, u *url.URL, dir credentials) (*caller, error) {
	config, err := e.tls(dir)
	if err != nil {
		return nil, err
	}
	authorization, err := dir.read("authorization", e.Authorization)
	if err != nil {
		return nil, err
	}
	o := optionsOf(u)
	config.InsecureSkipVerify = config.InsecureSkipVerify || (u.Scheme == "ntfy" && o.yes("disabletlsverification")) ||
		(u.Scheme == "gotify" && o.yes("insecureskipverify"))
	secrets := secretsOfURL(u, true)
	if u.Scheme == "slack" { // one form has a part of the token there
		secrets = append(secrets, u.Host)
	}
	return &caller{httpSender: newHTTPSender(config, authorization, secrets), name: e.Name}, nil
}

// reply has the fields that we read in the services' answers. They are empty if the answer is no JSON.
type reply struct {
	answer  `json:"-"`
	OK      bool           `json:"ok"`      // Slack, Telegram
	Success bool           `json:"success"` // Join
	Status  string         `json:"status"`  // PagerDuty
	ID      jsontext.Value `json:"id"`      // Discord, ntfy, Gotify

	Seconds    float64 `json:"retry_after"` // Discord
	Parameters struct {
		Seconds float64 `json:"retry_after"`
	} `json:"parameters"` // Telegram
	Milliseconds float64 `json:"retry_after_ms"` // Matrix

	Token   string   `json:"access_token"` // Matrix, as the rest
	Rooms   []string `json:"joined_rooms"`
	RoomID  string   `json:"room_id"`
	EventID string   `json:"event_id"`
}

func readReply(a answer) reply {
	var r reply
	if json.Unmarshal(a.body, &r) != nil {
		r = reply{}
	}
	r.answer = a
	seconds := min(max(r.Seconds, r.Parameters.Seconds, r.Milliseconds/1000, 0), longestAsked.Seconds())
	r.retryAfter = max(a.retryAfter, time.Duration(seconds*float64(time.Second)))
	return r
}

// postJSON sends a value as JSON.
func (c *caller) postJSON(ctx context.Context, address string, header http.Header, value any) (reply, error) {
	body, err := marshal(value)
	if err != nil {
		return reply{}, err
	}
	a, err := c.call(ctx, http.MethodPost, address, header, body)
	return readReply(a), err
}

// verdict returns nil only if the service confirmed the message: a proxy's or a login's page has status 200 too. The
// statuses in never are about this message or its recipient. A wrong key is not among them: messages wait for the
// right one.
func (c *caller) verdict(r reply, err error, confirmed bool, never ...int) error {
	switch {
	case err != nil:
		return err
	case r.status/100 == 2 && confirmed:
		return nil
	case r.status/100 == 2 && slices.Contains(never, r.status):
		return explain(errRejected.Error(), r.answer, true, c.secrets)
	case r.status/100 == 2:
		return explain("the receiver did not confirm the message", r.answer, false, c.secrets)
	default:
		return refuse(r.answer, slices.Contains(never, r.status), c.secrets)
	}
}

// aboutMessage are the statuses by which most services refuse a message for what it is.
var aboutMessage = []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge}
