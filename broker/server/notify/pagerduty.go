package notify

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
)

// routingKey matches a PagerDuty service key, or an event orchestration key, which begins with R.
var routingKey = regexp.MustCompile(`^[A-Za-z0-9]{32}$`)

const longestSummary = 1024

// pagerEvent is a trigger event for PagerDuty's Events API v2.
type pagerEvent struct {
	RoutingKey string `json:"routing_key"`
	Action     string `json:"event_action"`
	DedupKey   string `json:"dedup_key"`
	Payload    struct {
		Summary  string            `json:"summary"`
		Source   string            `json:"source"`
		Severity string            `json:"severity"`
		Details  map[string]string `json:"custom_details"`
	} `json:"payload"`
	Links     []pagerLink `json:"links,omitempty"`
	Client    string      `json:"client,omitempty"`
	ClientURL string      `json:"client_url,omitempty"`
}

type pagerLink struct {
	Href string `json:"href"`
}

// openPagerDuty reads pagerduty://HOST/KEY, and an integration's URL, which has the key in its path.
func openPagerDuty(c *caller, u *url.URL, o options) (channel, error) {
	path := strings.Split(u.Path, "/")
	key := slices.IndexFunc(path, routingKey.MatchString)
	severity := cmp.Or(o["severity"], "error")
	switch {
	case u.Scheme == "pagerduty+http" && isLoopback(u.Hostname()): // elsewhere it may be delivering pages, over TLS
		return channel{}, errors.New("PagerDuty destinations always use TLS: use pagerduty+https://, or generic+http:// " +
			"for a local receiver")
	case key < 0:
		return channel{}, errors.New("expected a PagerDuty integration key of 32 characters, alone or as pagerduty://HOST/KEY")
	case cmp.Or(o["action"], "trigger") != "trigger":
		return channel{}, errors.New("PagerDuty ignores every action except trigger for a new alert: remove action")
	case !slices.Contains([]string{"info", "warning", "error", "critical"}, severity):
		return channel{}, errors.New("unknown severity in the URL: expected info, warning, error or critical")
	}

	address := "https://" + cmp.Or(u.Host, "events.pagerduty.com") + "/v2/enqueue"
	return channel{markup: unlinked, post: func(ctx context.Context, _ string, p post) error {
		e := pagerEvent{RoutingKey: path[key], Action: "trigger", DedupKey: p.key, Client: o["client"], ClientURL: o["client_url"]}
		e.Payload.Summary = text.Shorten(p.title, longestSummary)
		e.Payload.Source = cmp.Or(o["source"], "pim-ssh")
		e.Payload.Severity = cmp.Or(string(p.severity()), severity)
		e.Payload.Details = map[string]string{"message": p.body}
		for _, n := range p.notes {
			if n.link != "" {
				e.Links = append(e.Links, pagerLink{n.link})
			}
		}

		r, err := c.postJSON(ctx, address, nil, e)
		// PagerDuty returns status 400 both for an invalid event and for a wrong routing key. An invalid event is
		// dropped, but with a wrong key we must keep retrying.
		if strings.HasPrefix(string(r.body), "Invalid routing key") {
			return c.verdict(r, err, false)
		}
		return c.verdict(r, err, r.Status == "success", aboutMessage...)
	}}, nil
}
