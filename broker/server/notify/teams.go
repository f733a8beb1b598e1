package notify

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// teamsInert neutralises markup for Teams. A TextRun ignores Markdown, but {{DATE(…)}} and <at> are still interpreted.
var teamsInert = strings.NewReplacer("{{", "{ { ", "<", "‹").Replace

var teamsMarkup = markup{teamsInert, func(s string) string { return teamsInert(unlinked.quote(s)) }, same}

type teamsMessage struct {
	Type        string            `json:"type"`
	Summary     string            `json:"summary"`
	Attachments []teamsAttachment `json:"attachments"`
}

type teamsAttachment struct {
	ContentType string    `json:"contentType"`
	Content     teamsCard `json:"content"`
}

// teamsCard is a Teams message in Microsoft's Adaptive Card format. Teams does not document which field it shows in a
// notification's preview, so we put the title in every field that it might use.
type teamsCard struct {
	Schema   string         `json:"$schema"`
	Type     string         `json:"type"`
	Version  string         `json:"version"`
	Fallback string         `json:"fallbackText"`
	Speak    string         `json:"speak"`
	Body     []teamsElement `json:"body"`
}

type teamsElement struct {
	Type    string         `json:"type"`
	Spacing string         `json:"spacing,omitempty"`
	Inlines []teamsElement `json:"inlines,omitempty"`
	Actions []teamsElement `json:"actions,omitempty"`
	Text    string         `json:"text,omitempty"`
	Weight  string         `json:"weight,omitempty"`
	Title   string         `json:"title,omitempty"`
	URL     string         `json:"url,omitempty"`
}

var errConnector = errors.New("this is the URL of an Office 365 connector, which Microsoft has retired: " +
	"add a webhook in the channel's Workflows, and paste its URL")

func openConnector(*caller, *url.URL, options) (channel, error) { return channel{}, errConnector }

func openTeams(c *caller, u *url.URL, o options) (channel, error) {
	own, err := ownURL(u)
	switch {
	case err != nil:
		return channel{}, err
	case strings.HasSuffix(u.Hostname(), ".office.com"):
		return channel{}, errConnector
	case !o.has("sig") && c.header.Get("Authorization") == "":
		return channel{}, errors.New("the workflow's URL has no sig=: copy the whole URL, with & instead of &amp;, " +
			"and allow Anyone to trigger the workflow")
	}

	return channel{markup: teamsMarkup, post: func(ctx context.Context, _ string, p post) error {
		r, err := c.postJSON(ctx, own.String(), nil, teamsMessage{"message", p.title,
			[]teamsAttachment{{"application/vnd.microsoft.card.adaptive", newTeamsCard(p)}}})
		// Do not treat status 400 as a permanent rejection. Teams also returns it while the receiving workflow is
		// turned off.
		return c.verdict(r, err, !r.isPage(), http.StatusRequestEntityTooLarge)
	}}, nil
}

func newTeamsCard(p post) teamsCard {
	run := func(text, weight, spacing string) teamsElement {
		return teamsElement{Type: "RichTextBlock", Spacing: spacing,
			Inlines: []teamsElement{{Type: "TextRun", Text: text, Weight: weight}}}
	}

	body := []teamsElement{run(p.title, "bolder", "")}
	spacing := ""
	for line := range strings.SplitSeq(p.body, "\n") {
		switch {
		case line == "":
			spacing = "medium"
			continue
		case slices.ContainsFunc(p.notes, func(n note) bool { return n.link == line }):
			body = append(body, teamsElement{Type: "ActionSet",
				Actions: []teamsElement{{Type: "Action.OpenUrl", Title: "Open", URL: line}}})
		default:
			body = append(body, run(line, "", spacing))
		}
		spacing = "none"
	}
	return teamsCard{"http://adaptivecards.io/schemas/adaptive-card.json", "AdaptiveCard", "1.2", p.title, p.title, body}
}
