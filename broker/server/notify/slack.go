package notify

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

var slackEscape = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace

var slackMarkup = markup{
	words: func(s string) string { return slackEscape(noMention(s)) },
	quote: func(s string) string { return slackEscape(markdown.quote(s)) },
	link:  func(s string) string { return "<" + slackEscape(s) + ">" },
}

type slackMessage struct {
	Text        string       `json:"text"` // what a phone's preview shows
	Blocks      []slackBlock `json:"blocks"`
	UnfurlLinks bool         `json:"unfurl_links"`
	UnfurlMedia bool         `json:"unfurl_media"`
	Thread      string       `json:"thread_ts,omitempty"`
	poseAs      `json:",embed"`
}

// poseAs holds the channel, sender name and icon for a Slack or Mattermost message. Any that is set overrides the
// webhook's default.
type poseAs struct {
	Channel   string `json:"channel,omitempty"`
	Username  string `json:"username,omitempty"`
	IconURL   string `json:"icon_url,omitempty"`
	IconEmoji string `json:"icon_emoji,omitempty"`
}

func newPoseAs(channel, username string, o options) poseAs {
	icon := o.get("icon", "icon_emoji", "icon_url")
	if isHTTP(icon) {
		return poseAs{Channel: channel, Username: username, IconURL: icon}
	}
	return poseAs{Channel: channel, Username: username, IconEmoji: icon}
}

type slackBlock struct {
	Type string    `json:"type"`
	Text slackText `json:"text"`
}

type slackText struct {
	Type     string `json:"type"`
	Text     string `json:"text"`     // at most 3000 characters
	Verbatim bool   `json:"verbatim"` // stops Slack from detecting links and mentions
}

var (
	slackToken = regexp.MustCompile(`(?:(xox.|hook)[-:])?([A-Z0-9]{9,})[-/,]([A-Z0-9]{9,})[-/,]([A-Za-z0-9]{24,})`)
	// slackNever matches Slack's permanent errors: an invalid message, or a channel that is gone. Permission errors are
	// retried, because an administrator can fix them.
	slackNever = regexp.MustCompile(`\b(invalid_(payload|blocks)|msg_too_long|(channel|user)_not_found|(channel_)?is_archived)\b`)
)

// openSlack reads slack://hook:A-B-C@webhook, slack://xoxb:A-B-C@CHANNEL and slack://NAME@A/B/C.
func openSlack(c *caller, u *url.URL, o options) (channel, error) {
	token := u.User.String()
	room := u.Hostname()
	name := ""
	if len(u.Path) > 1 {
		token = u.Hostname() + u.Path
		room = "webhook"
		name = u.User.Username()
	}
	if room == "webhook" {
		room = ""
	}

	m := slackMessage{Thread: o["thread_ts"], poseAs: newPoseAs(room, cmp.Or(o.get("botname", "username"), name), o)}
	switch parts := slackToken.FindStringSubmatch(token); {
	case len(u.Path) <= 1 && strings.HasPrefix(token, "xox") && room != "":
		return slackBot(c, strings.NewReplacer(":", "-", ",", "-").Replace(token), m), nil
	case parts == nil:
		return channel{}, errors.New("expected Slack's own webhook URL, https://hooks.slack.com/services/…, or " +
			"slack://xoxb-TOKEN@CHANNEL")
	case parts[1] == "" || parts[1] == "hook":
		return slackChannel(c, "https://hooks.slack.com/services/"+strings.Join(parts[2:], "/"), nil, m), nil
	default:
		return channel{}, errors.New("a bot token requires a channel: use slack://xoxb-TOKEN@CHANNEL")
	}
}

func slackBot(c *caller, token string, m slackMessage) channel {
	return slackChannel(c, "https://slack.com/api/chat.postMessage",
		http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json; charset=utf-8"}}, m)
}

func openSlackHook(c *caller, u *url.URL, _ options) (channel, error) {
	own, err := ownURL(u)
	if err != nil {
		return channel{}, err
	} else if strings.HasPrefix(u.Path, "/triggers/") || strings.HasPrefix(u.Path, "/workflows/") {
		return channel{}, errors.New("this URL starts a Slack workflow: use an incoming webhook, whose path begins " +
			"with /services/")
	}
	return slackChannel(c, own.String(), nil, slackMessage{}), nil
}

func slackChannel(c *caller, address string, header http.Header, m slackMessage) channel {
	return channel{markup: slackMarkup, post: func(ctx context.Context, _ string, p post) error {
		m.Text = p.title
		m.Blocks = []slackBlock{{"section", slackText{"mrkdwn", "*" + p.title + "*\n" + p.body, true}}}
		r, err := c.postJSON(ctx, address, header, m)
		var never []int
		if r.status < http.StatusInternalServerError && slackNever.Match(r.body) {
			never = []int{r.status}
		}
		return c.verdict(r, err, r.OK || string(r.body) == "ok", never...)
	}}
}
