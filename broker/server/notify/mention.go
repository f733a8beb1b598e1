package notify

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// maxMentions keeps a large group of approvers from crowding the request out of its message.
const maxMentions = 20

// mentionSyntax is how a chat service addresses one user.
type mentionSyntax struct {
	id               *regexp.Regexp
	format, expected string
}

var mentionSyntaxes = map[string]mentionSyntax{
	"slack":      {regexp.MustCompile(`^[UW][A-Z0-9]{2,20}$`), "<@%s>", "a member ID, such as U024BE7LH"},
	"mattermost": {regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`), "@%s", "a user name without @"},
}

// mentionsAt returns each user's @-mention, in the syntax of the chat service that the URL names.
func mentionsAt(address string, ids map[string]string) (map[statement.Person]string, error) {
	scheme, _, _ := strings.Cut(address, ":")
	service, _, _ := strings.Cut(scheme, "+")
	syntax, isSupported := mentionSyntaxes[service]
	mentions := map[statement.Person]string{}
	for user, id := range ids {
		if !isSupported {
			return nil, errors.New("mentions work only with Slack and Mattermost")
		}
		if !syntax.id.MatchString(id) || slices.Contains([]string{"all", "channel", "here"}, id) {
			return nil, fmt.Errorf("invalid mention %.40q for %.40q: expected %s", id, user, syntax.expected)
		}
		mentions[statement.Person(user)] = fmt.Sprintf(syntax.format, id)
	}
	return mentions, nil
}

// mentionsIn returns a line of @-mentions: the approvers for a new request, or the requester for a decision.
func (f filter) mentionsIn(m message, approvers []statement.Person) string {
	var users []statement.Person
	switch topic := topics[m.Kind]; {
	case topic == requests:
		users = approvers
	case topic == outcomes && m.Kind != "RequestWithdrawn":
		users = []statement.Person{m.Person}
	}
	var words []string
	for _, user := range users {
		if mention := f.mentions[user]; mention != "" && len(words) < maxMentions {
			words = append(words, mention)
		}
	}
	return strings.Join(words, " ")
}
