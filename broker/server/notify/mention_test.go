package notify

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestChatMentionsApproversInRequestAndRequesterInItsOutcome(t *testing.T) {
	doc := &policy.Document{People: map[statement.Person]policy.PersonEntry{"alice": {}, "bob": {}, "erin": {}},
		Roles: map[statement.RoleName]policy.Role{"root": {Approvals: policy.Approvals{Count: 1, From: []policy.Name{"alice", "bob"}}}}}
	for _, c := range []struct {
		url                 string
		markup              markup
		ids                 map[string]string
		approver, requester string
	}{
		{"https://hooks.slack.com/services/T/B/X", slackMarkup, map[string]string{"alice": "U0A", "bob": "U0B", "erin": "U0E"}, "<@U0B>", "<@U0A>"},
		{"mattermost+https://chat.test/hooks/x", markdown, map[string]string{"alice": "al", "bob": "b.ob", "erin": "erin"}, "@b.ob", "@al"},
	} {
		r, err := Destination{Endpoint: Endpoint{URL: c.url}, Mentions: c.ids}.route("")
		if err != nil {
			t.Fatal(err)
		}
		for kind, want := range map[broker.EventKind]string{"RequestFiled": c.approver, "GrantOpened": c.requester, "RequestDenied": c.requester} {
			row := summary.Event{Kind: kind, Person: "alice", Role: "root", Request: "r-1", Why: "<@U0E> @erin @channel"}
			text := c.markup.fit(r.messages(doc, message{Event: row}), "", 4000).text()
			if !strings.Contains(text, "\n"+want+"\n") || strings.Count(text, "@") != 1 {
				t.Errorf("%s should mention only %s:\n%s", kind, want, text)
			}
		}
	}
}

func TestInvalidOrChannelWideMentionIDsAreRefused(t *testing.T) {
	for id, url := range map[string]string{"bob": "slack://x", "U0A> <!here": "slack://x", "channel": "mattermost://x",
		"": "mattermost://x", "U0A": "smtp://x"} {
		if _, err := mentionsAt(url, map[string]string{"bob": id}); err == nil {
			t.Errorf("%s accepts %q", url, id)
		}
	}
}
