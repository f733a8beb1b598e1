package notify

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
)

type mattermostMessage struct {
	Text   string `json:"text"`
	poseAs `json:",embed"`
}

// openMattermost reads mattermost://NAME@HOST/TOKEN/CHANNEL.
func openMattermost(c *caller, u *url.URL, o options) (channel, error) {
	path := append(strings.Split(strings.Trim(u.Path, "/"), "/"), "")
	if u.Host == "" || path[0] == "" || path[0] == "hooks" {
		return channel{}, errors.New("expected mattermost+https://HOST/hooks/TOKEN, or mattermost://HOST/TOKEN/CHANNEL")
	}
	return mattermostChannel(c, o.origin(u)+"/hooks/"+path[0], newPoseAs(path[1], u.User.Username(), o)), nil
}

func openMattermostHook(c *caller, u *url.URL, _ options) (channel, error) {
	hook, err := ownURL(u)
	if err != nil {
		return channel{}, err
	}
	return mattermostChannel(c, hook.String(), poseAs{}), nil
}

func mattermostChannel(c *caller, hook string, as poseAs) channel {
	return channel{markup: markdown, post: func(ctx context.Context, _ string, p post) error {
		r, err := c.postJSON(ctx, hook, nil, mattermostMessage{p.text(), as})
		// Status 400 is retried, because Mattermost also returns it for a wrong token.
		return c.verdict(r, err, string(r.body) == "ok", http.StatusRequestEntityTooLarge)
	}}
}
