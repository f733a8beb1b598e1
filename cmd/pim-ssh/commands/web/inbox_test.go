package web

import (
	"strings"
	"testing"

	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

func TestWebInboxIsShownAsEmptyOnlyIfEveryListLoaded(t *testing.T) {
	for _, unread := range [][]string{nil, {"cannot list access reviews"}} {
		pages := map[string]any{"overview": overviewPage{Unread: unread}, "inbox": inboxPage{Inbox: requestflow.Inbox{Unread: unread}}}
		for name, data := range pages {
			body, err := layout.Render(templates, name, data)
			saysNothing := strings.Contains(strings.ToLower(string(body)), "nothing")
			if err != nil || saysNothing != (unread == nil) {
				t.Errorf("%s with %q unread: %v\n%s", name, unread, err, body)
			}
		}
	}
}
