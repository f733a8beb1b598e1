package notify

import (
	"context"
	"errors"
	"net/url"
	"strings"
)

type discordMessage struct {
	Content  string `json:"content"`
	Username string `json:"username,omitempty"`
	Avatar   string `json:"avatar_url,omitempty"`
	Flags    int    `json:"flags"`
	Mentions struct {
		Parse []string `json:"parse"` // sent empty, so that Discord mentions nobody
	} `json:"allowed_mentions"`
}

const suppressEmbeds = 1 << 2

// openDiscord reads discord://TOKEN@ID.
func openDiscord(c *caller, u *url.URL, o options) (channel, error) {
	if u.User.Username() == "" || u.Host == "" || u.Path != "" || o.yes("json") {
		return channel{}, errors.New("expected Discord's own webhook URL, or discord://TOKEN@ID without /raw and json")
	}
	hook := &url.URL{Scheme: "https", Host: "discord.com", Path: "/api/webhooks/" + u.Host + "/" + u.User.Username()}
	return discordChannel(c, hook, o), nil
}

func openDiscordHook(c *caller, u *url.URL, o options) (channel, error) {
	hook, err := ownURL(u)
	if err != nil {
		return channel{}, err
	} else if !strings.Contains(u.Path, "/webhooks/") {
		return channel{}, errors.New("expected a Discord webhook URL, https://discord.com/api/webhooks/ID/TOKEN")
	}
	return discordChannel(c, hook, o), nil
}

func discordChannel(c *caller, hook *url.URL, o options) channel {
	query := url.Values{"wait": {"true"}} // otherwise Discord answers 204 even if it does not save the message
	if thread := strings.TrimSpace(o["thread_id"]); thread != "" {
		query.Set("thread_id", thread)
	}
	hook.RawQuery = query.Encode()
	return channel{markup: markdown, post: func(ctx context.Context, _ string, p post) error {
		r, err := c.postJSON(ctx, hook.String(), nil, discordMessage{Content: p.text(),
			Username: o["username"], Avatar: o.get("avatar", "avatarurl"), Flags: suppressEmbeds})
		return c.verdict(r, err, r.ID != nil, aboutMessage...)
	}}
}
