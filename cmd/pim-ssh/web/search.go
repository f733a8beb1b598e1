package web

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"pim-ssh/cmd/pim-ssh/audit/play"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/web/layout"
)

type searchPage struct {
	Filter   grantFilter
	Text     string
	HasKey   bool
	Complete string // the link to the search results, if the search has not run yet
	Mistake  *layout.Problem

	*play.Matches // nil before a search
	recordingView
}

// readSearch is pim-ssh audit play --search. Each line that it finds links to its moment in the player.
func (a *auditViews) readSearch(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	p := &searchPage{Filter: grantFilterOf(query), Text: strings.TrimSpace(query.Get("search")), HasKey: len(a.identities) > 0}
	shown := content{"Search recordings", "search", p}
	if p.Text == "" || !p.HasKey {
		return shown, nil
	}

	p.Complete = completeLink("search", query)
	if p.Complete != "" {
		return shown, nil
	}

	s, err := p.Filter.open(ctx, c)
	if err == nil {
		p.Matches, err = play.Search(ctx, s, a.identities, p.Text)
	}
	switch {
	case isMistyped(err):
		p.Mistake = problemOf(err)
	case err != nil:
		return content{}, err
	default:
		slices.Reverse(p.Recordings)
		p.recordingView = newRecordingView(p.Verdict)
	}
	return shown, nil
}
