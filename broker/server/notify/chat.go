package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// chat sends to a chat, a pager or a push service over HTTP.
type chat struct {
	*caller
	protocol
	address string // the URL, which may contain personMark

	mu   sync.Mutex       // guards the map below
	went map[arrival]bool // the rooms that already got a message, so that a retry skips them
}

type arrival struct {
	to       statement.Person
	room, id string
}

// protocol describes how to send to one chat service.
type protocol struct {
	options string // allowed URL options, separated by spaces; if empty, the query is not checked
	limit   int    // maximum bytes of title and body together
	open    func(*caller, *url.URL, options) (channel, error)
}

var protocols = map[string]protocol{
	"slack":      {"botname username icon icon_emoji icon_url color title thread_ts", 2900, openSlack},
	"slack+":     {"", 2900, openSlackHook},
	"teams":      {"", 0, openConnector},
	"teams+":     {"", 4000, openTeams},
	"pagerduty":  {"severity source action dedup_key details contexts client client_url", 16_000, openPagerDuty},
	"pagerduty+": {"", 16_000, openPagerDuty},
	"matrix":     {"rooms room disabletls title", 16_000, openMatrix},
	"telegram":   {"chats channels notification preview title", 4096, openTelegram},
	"discord": {"title username avatar avatarurl thread_id splitlines json color colorerror colorwarn colorinfo colordebug",
		2000, openDiscord},
	"discord+":    {"", 2000, openDiscordHook},
	"mattermost":  {"icon icon_emoji icon_url title disabletls", 4000, openMattermost},
	"mattermost+": {"", 4000, openMattermostHook},
	"ntfy": {"title scheme tags priority actions click attach filename delay at in email icon cache firebase " +
		"disabletls disabletlsverification", 3800, openNtfy},
	"gotify":   {"priority title disabletls insecureskipverify useheader date extras", 16_000, openGotify},
	"join":     {"devices title icon", 1000, openJoin},
	"generic":  {"", 16_000, openGeneric},
	"generic+": {"", 16_000, openGeneric},
}

// channel holds the functions for posting to one chat destination. A destination's URL can name several chat rooms.
type channel struct {
	markup markup
	rooms  func(context.Context) ([]string, error) // lists the rooms to post to; nil if the URL has just one target
	post   func(ctx context.Context, room string, p post) error
}

// post is the text of one HTTP request to a chat service.
type post struct {
	title, body string
	notes       []note
	key         string // deduplication key: stable across retries, unique to the deployment
}

func (p post) text() string { return p.title + "\n" + p.body }

// severity returns the highest severity among the post's notes.
func (p post) severity() (highest policy.Severity) {
	for _, n := range p.notes {
		if n.severity != "" && n.severity.AtLeast(highest) {
			highest = n.severity
		}
	}
	return highest
}

// link returns the link of the post's only note, or "" if it has several notes.
func (p post) link() string {
	if len(p.notes) > 1 {
		return ""
	}
	return p.notes[0].link
}

// personMark is a placeholder in a URL that is replaced by each recipient's user name.
const personMark = "{person}"

var otherMark = regexp.MustCompile(`\{\w{1,10}\}`)

// urlFor parses a destination's URL, with personMark replaced by the user's name.
func urlFor(address string, to statement.Person) (*url.URL, error) {
	if strings.HasPrefix(address, "matrix:") {
		address = strings.ReplaceAll(address, "#", "%23") // room aliases begin with #
	} else if strings.HasPrefix(address, "ntfy:") {
		address = strings.ReplaceAll(address, ";", "%3B") // ntfy separates actions with semicolons
	}
	u, err := url.Parse(strings.ReplaceAll(address, personMark, string(to)))
	if err != nil {
		return nil, errors.New("the URL is malformed: paste it without quotes or <>, and encode special characters " +
			"in a password as %XX")
	}
	return u, nil
}

// newChat returns the sender for a destination that is neither mail nor a signed webhook.
func newChat(e Endpoint, address string, dir credentials) (sender, error) {
	u, err := urlFor(address, "x")
	if err != nil {
		return nil, err
	}
	o := optionsOf(u)
	if o.has("usehtml") || o.has("parsemode") {
		return nil, errors.New("usehtml and parsemode would let text from users be interpreted as markup: remove them")
	}
	if mark := otherMark.FindString(strings.ReplaceAll(address, personMark, "")); mark != "" {
		return nil, fmt.Errorf("unknown placeholder %s in the URL: only %s is supported", mark, personMark)
	}

	name, _, _ := strings.Cut(u.Scheme, "+")
	p, known := protocols[strings.TrimSuffix(strings.TrimSuffix(u.Scheme, "https"), "http")]
	switch {
	case libraryServices[name].limit != 0:
		return newService(e, address, u)
	case name == "logger":
		return nil, errors.New("logger:// is not supported: every event is already in the journal")
	case u.Scheme == "mailto" || (u.Scheme == "" && strings.Contains(address, "@")):
		return nil, errors.New("mail requires a server: use smtp://HOST/?from=ADDRESS&to=ADDRESS")
	case !known:
		names := slices.AppendSeq([]string{"https", "smtp"}, maps.Keys(libraryServices))
		names = slices.DeleteFunc(slices.AppendSeq(names, maps.Keys(protocols)),
			func(name string) bool { return strings.HasSuffix(name, "+") })
		slices.Sort(names)
		return nil, fmt.Errorf("unsupported URL: the supported services are %s", strings.Join(names, ", "))
	case e.SigningKey != "":
		return nil, fmt.Errorf("signing_key is only for webhooks, and %s does not check signatures: remove it", name)
	}
	if err := o.check(p.options); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	c := &chat{protocol: p, address: address, went: map[arrival]bool{}}
	if c.caller, err = newCaller(e, u, dir); err != nil {
		return nil, err
	}
	_, err = p.open(c.caller, u, o)
	return c, err
}

// send posts as many messages as fit into one request. A failure in one room does not block the other rooms.
func (c *chat) send(ctx context.Context, batch []message) (int, error) {
	u, err := urlFor(c.address, batch[0].to)
	if err != nil {
		return 0, fmt.Errorf("%w: this user's name cannot be used in the URL", errRejected)
	}
	o := optionsOf(u)
	ch, err := c.open(c.caller, u, o)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errRejected, err)
	}

	rooms := []string{""}
	if ch.rooms != nil {
		if rooms, err = ch.rooms(ctx); err != nil {
			return 0, err
		}
	}

	heading := ""
	if c.options != "" && o.get("title") != "" {
		heading = ch.markup.words(printable(o.get("title"), 100)) + ": "
	}
	write := func(batch []message) post { return ch.markup.fit(batch, heading, c.limit) }
	batch = batch[:len(write(batch).notes)]

	var failed error
	for i, room := range rooms {
		err := c.sendToRoom(ctx, ch, room, batch, write)
		if err != nil && len(rooms) > 1 {
			err = fmt.Errorf("recipient %d of %d: %w", i+1, len(rooms), err)
		}
		if err != nil && (failed == nil || errors.Is(failed, errRejected)) { // prefer a retryable error to a rejection
			failed = err
		}
	}
	if failed != nil {
		return 0, failed
	}

	for _, room := range rooms {
		c.mark(room, batch, false)
	}
	return len(batch), nil
}

func (c *chat) sendToRoom(ctx context.Context, ch channel, room string, batch []message, write func([]message) post) error {
	c.mu.Lock()
	batch = lists.Drop(batch, func(m message) bool { return c.went[arrival{m.to, room, m.ID}] })
	c.mu.Unlock()
	for len(batch) > 0 {
		p := write(batch)
		if err := ch.post(ctx, room, p); err != nil {
			return err
		}
		c.mark(room, batch[:len(p.notes)], true)
		batch = batch[len(p.notes):]
	}
	return nil
}

func (c *chat) mark(room string, batch []message, went bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Reset the map if it gets too large. Its entries are never removed for messages that the queue gave up on.
	if len(c.went) > maxWaiting {
		clear(c.went)
	}
	for _, m := range batch {
		if went {
			c.went[arrival{m.to, room, m.ID}] = true
		} else {
			delete(c.went, arrival{m.to, room, m.ID})
		}
	}
}
