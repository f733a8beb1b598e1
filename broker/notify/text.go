package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
)

const (
	digestLines = 10  // in one message: some chats take only 4 000 characters
	maxQuote    = 900 // bytes: a line of mail has at most 998
)

// isChat reports whether a service may obey markup and mentions.
func isChat(scheme string) bool {
	return !slices.Contains([]string{"smtp", "pagerduty", "opsgenie", "signal", "pushover"}, scheme)
}

// quoteFor returns how a service must get the text of people and hosts, so that it shows it and obeys none of it.
func quoteFor(scheme string) func(string) string {
	plain := func(s string) string { return text.Shorten(text.Printable(s), maxQuote) }
	if !isChat(scheme) {
		return func(text string) string { return "> " + plain(text) }
	}
	// Chats differ in what they obey inside code, so tags, links and mentions are broken too.
	inert := strings.NewReplacer("`", "'", "<", "‹", ">", "›", "@", "＠", "](", "] (")
	return func(text string) string { return "`" + inert.Replace(plain(text)) + " `" }
}

// compose writes messages as text for a service. Titles have only names, so they are not quoted; but a name from a
// directory has an @, and may have two, as in x@channel@corp.
func compose(batch []message, scheme string) (title, body string) {
	quote, titleOf := quoteFor(scheme), message.title
	if isChat(scheme) {
		titleOf = func(m message) string { return strings.ReplaceAll(m.title(), "@", "＠") }
	}
	var lines []string
	add := func(label, text string, form func(string) string) {
		if text != "" {
			lines = append(lines, label+form(text))
		}
	}
	for _, m := range batch {
		quote := quote
		if whole := quote; len(batch) > 1 {
			lines = append(lines, "", titleOf(m))
			quote = func(s string) string { return whole(text.Shorten(s, 160)) }
		}
		if m.Kind != "RequestFiled" {
			add("", m.Sentence(), quote)
		}
		add("why: ", m.Why, quote)
		add("ticket: ", m.Ticket, quote)
		add("next: ", m.Next, strings.TrimSpace)
		lines = append(lines, fmt.Sprintf("id %s, %s", m.ID, m.At))
	}
	if title = titleOf(batch[0]); len(batch) > 1 {
		title = fmt.Sprintf("%d messages since %s", len(batch), batch[0].At)
	}
	return "pim-ssh: " + title, strings.Join(lines, "\n")
}

var results = map[broker.EventKind]string{"GrantOpened": "granted", "RequestDenied": "denied",
	"RequestWithdrawn": "withdrawn", "RequestExpired": "expired", "GrantRevoked": "revoked",
	"GrantReturned": "returned", "GrantLapsed": "over"}

func (m message) title() string {
	hosts := summary.Some(m.Scope(), ", ")
	switch topic := topics[m.Kind]; {
	case m.Kind == kindTest:
		return "test by " + m.Actor
	case m.Kind == kindProposed || m.Kind == kindDeclined:
		return m.Sentence()
	case topic == alerts:
		about := cmp.Or(string(m.Person), hosts, string(m.Role))
		return strings.TrimSuffix(fmt.Sprintf("%s: %s, %s", m.Severity, m.Detail, about), ", ")
	case topic == requests:
		return fmt.Sprintf("%s on %s for %s", m.Sentence(), hosts, text.Duration(m.Duration))
	case topic == outcomes && m.to != m.Person:
		return fmt.Sprintf("already handled: %s on %s for %s is %s", m.Role, hosts, m.Person, results[m.Kind])
	case topic != "":
		return fmt.Sprintf("%s on %s for %s is %s", m.Role, hosts, m.Person, results[m.Kind])
	default:
		return string(m.Kind)
	}
}
