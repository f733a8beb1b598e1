package notify

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"
)

// caller makes the HTTP requests for one chat destination and interprets the responses.
type caller struct {
	httpSender
	name    string
	learned sync.Map // caches results from the service, such as Matrix tokens and room IDs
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
	if u.Scheme == "slack" { // in slack://NAME@A/B/C, the host is part of the token
		secrets = append(secrets, u.Host)
	}
	return &caller{httpSender: newHTTPSender(config, authorization, secrets), name: e.Name}, nil
}

// reply holds the response fields that we use from any chat service. They are empty if the response is not JSON.
type reply struct {
	answer  `json:"-"`
	OK      bool           `json:"ok"`      // set by Slack and Telegram
	Success bool           `json:"success"` // set by the Join push service
	Status  string         `json:"status"`  // PagerDuty
	ID      jsontext.Value `json:"id"`      // Discord, ntfy, Gotify

	Seconds    float64 `json:"retry_after"` // Discord
	Parameters struct {
		Seconds float64 `json:"retry_after"`
	} `json:"parameters"` // Telegram
	Milliseconds float64 `json:"retry_after_ms"` // Matrix

	Token   string   `json:"access_token"` // this field and those below are set by Matrix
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
	seconds := min(max(r.Seconds, r.Parameters.Seconds, r.Milliseconds/1000, 0), maxRetryAfter.Seconds())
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

// verdict turns a chat service's response into an error, or into nil if the message was delivered. Status 200 is not
// enough for success, because a proxy or a login page also returns it. The "confirmed" argument must say that the
// response really acknowledges the message.
//
// The "never" argument lists the HTTP statuses after which the message is not retried. Do not include authentication
// failures there: those messages should stay queued until the credentials are fixed.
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

// aboutMessage lists the statuses with which most services reject a message because of its content.
var aboutMessage = []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge}
