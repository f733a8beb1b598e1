package notify

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

const (
	slackHook     = "https://hooks.slack.com/services/T00000000/B00000000/KEY"
	workflowQuery = "/triggers/manual/paths/invoke?api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig=KEY"
	logicApp      = "https://prod-1.westeurope.logic.azure.com:443/workflows/0a1b" + workflowQuery
	teamsHook     = "https://default0a.1a.environment.api.powerplatform.com:443/powerautomate/automations/direct/workflows/0a1b" +
		workflowQuery
	toType      = "pim-ssh approve r-1"
	toBrowse    = "pim-ssh web r-1"
	telegramBot = "telegram://1234:KEY@telegram?chats="
	matrixUser  = "matrix://pim:KEY@matrix.corp.example/"
)

type chatCase struct {
	serve func(*chatMock, *http.Request, []byte) (int, string)
	urls  []string // KEY is replaced by chatKey
	final bool     // its refusals are about the message or the recipient, so they are not retried
	why   string   // hostileReason after it has been escaped for this service
}

const (
	hostileReason = "`*a* <!channel> @here [ok](https://x) &lt; {{DATE(1)}}\nnext: rm \\"
	inMarkdown    = "`'*a* ‹!channel› ＠here [ok] (https://x) &lt; {{DATE(1)}} next: rm \\ `"
	inHTML        = "<code>`*a* &lt;!channel&gt; ＠here [ok](https://x) &amp;lt; {{DATE(1)}} next: rm \\</code>"
	inPlain       = "> `*a* <!channel> @here [ok](https[://]x) &lt; {{DATE(1)}} next: rm \\"
)

var chatCases = map[string]chatCase{
	"slack": {(*chatMock).slack, []string{slackHook, "slack://hook:T00000000-B00000000-KEY@webhook?color=good",
		"slack://pim@T00000000/B00000000/KEY"}, true, strings.Replace(inMarkdown, "&", "&amp;", 1)},
	"slack bot": {(*chatMock).slack, []string{"slack://xoxb:123456789-987654321-KEY@C0123",
		"slack://xoxb-123456789-987654321-KEY@C0123?botName=pim"}, true, strings.Replace(inMarkdown, "&", "&amp;", 1)},
	"teams": {(*chatMock).teams, []string{teamsHook, logicApp, "teams+" + logicApp}, false,
		"> `*a* ‹!channel> @here [ok](https[://]x) &lt; { { DATE(1)}} next: rm \\"},
	"pagerduty": {(*chatMock).pagerDuty, []string{"KEY", "pagerduty:///KEY", "pagerduty://events.pagerduty.com:443/KEY?source=pim",
		"https://events.eu.pagerduty.com/integration/KEY/enqueue", "pagerduty+http://events.pagerduty.com/KEY"}, true, inPlain},
	"telegram": {(*chatMock).telegram, []string{telegramBot + "@ops", telegramBot + "-100:7&preview=No"}, true, inHTML},
	"discord": {(*chatMock).discord, []string{"https://discord.com/api/webhooks/1234567/KEY", "discord://KEY@1234567?splitLines=No"},
		true, inMarkdown},
	"mattermost": {(*chatMock).mattermost, []string{"mattermost://pim@chat.corp.example/KEY/ops",
		"mattermost+https://chat.corp.example/sub/hooks/KEY"}, false, inMarkdown},
	"matrix": {(*chatMock).matrix, []string{matrixUser + "?rooms=#ops:corp.example", matrixUser + "?rooms=ops:corp.example",
		matrixUser, "matrix://:KEY@matrix.corp.example?room=!ops:corp.example"}, true, inHTML},
	"ntfy":     {(*chatMock).ntfy, []string{"ntfy://:KEY@ntfy.corp.example/pim?actions=a;b"}, true, inPlain},
	"gotify":   {(*chatMock).gotify, []string{"gotify://push.corp.example/gotify/KEY/"}, true, inPlain},
	"join":     {(*chatMock).join, []string{"join://shoutrrr:KEY@join/?devices=phone"}, false, inPlain},
	"generic":  {(*chatMock).generic, []string{"generic+https://bot.corp.example/KEY", "generic://bot.corp.example/?k=KEY"}, false, inMarkdown},
	"pushover": {(*chatMock).pushover, []string{"pushover://shoutrrr:KEY@user/"}, false, inPlain},
}

// testChat is a sender together with the mock of its chat service.
type testChat struct {
	*chatMock
	t      *testing.T
	sender sender
}

func newTestChat(t *testing.T, c chatCase, address string) testChat {
	t.Helper()
	r, err := Destination{Endpoint: Endpoint{Name: "a", URL: strings.ReplaceAll(address, "KEY", chatKey)}}.route("")
	if err != nil {
		t.Fatal(err)
	}
	m := &chatMock{serve: c.serve}
	outside.Store(m)
	t.Cleanup(func() { outside.Store(nil) })
	return testChat{m, t, r.sender}
}

func eachChat(t *testing.T, test func(*testing.T, chatCase, testChat)) {
	for name, c := range chatCases {
		t.Run(name, func(t *testing.T) { test(t, c, newTestChat(t, c, c.urls[0])) })
	}
}

func requestMessage(id int, why string) message {
	return message{deployment: "d1", Event: summary.Event{ID: fmt.Sprint(id), Kind: "RequestFiled", Actor: "alice", Person: "alice",
		What: "requests db-admin", Role: "db-admin", Hosts: []statement.HostName{"db1"}, Duration: 600, Why: why,
		Next: toType}, webCommand: toBrowse}
}

// deliver sends until the service has accepted every message, and returns what the service shows.
func (c testChat) deliver(batch ...message) []shown {
	c.t.Helper()
	for len(batch) > 0 {
		taken, err := c.sender.send(c.t.Context(), batch)
		if err != nil || taken == 0 {
			c.t.Fatalf("%d are taken: %v", taken, err)
		}
		batch = batch[taken:]
	}
	return c.take()
}

// fail sends once, and checks that this fails with an error that contains no secret. final says whether the error must
// be permanent.
func (c testChat) fail(final bool, batch ...message) error {
	c.t.Helper()
	taken, err := c.sender.send(c.t.Context(), batch)
	if err == nil || taken != 0 || errors.Is(err, errRejected) != final || strings.Contains(err.Error(), "secret") {
		c.t.Fatalf("%d are taken, and final should be %v: %v", taken, final, err)
	}
	return err
}

func TestEveryChatURLFormatDeliversMessageWithPreview(t *testing.T) {
	m := requestMessage(1, "INC-1")
	m.link = "https://approve.corp.example/r-1"
	for _, c := range chatCases {
		for _, address := range c.urls {
			got := newTestChat(t, c, address).deliver(m)
			if len(got) != 1 || !strings.HasPrefix(got[0].preview, "pim-ssh: alice requests db-admin on db1") ||
				!strings.Contains(got[0].text, "INC-1") || !strings.Contains(got[0].text, toType) ||
				!strings.Contains(got[0].text, m.link) || !strings.Contains(got[0].text, toBrowse) {
				t.Errorf("%s shows %q", address, got)
			}
		}
	}
}

func TestRequestReasonIsEscapedInEveryChatService(t *testing.T) {
	eachChat(t, func(t *testing.T, c chatCase, chat testChat) {
		if got := chat.deliver(requestMessage(1, hostileReason)); !strings.Contains(got[0].text, "reason: "+c.why) {
			t.Errorf("want %s in %s", c.why, got[0].text)
		}
	})
}

func TestUserNameCannotTriggerChatMention(t *testing.T) {
	m := requestMessage(1, "")
	m.ID = "7@1"
	m.Actor = "x@channel@corp"
	m.Person = "x@channel@corp"
	for _, k := range []markup{markdown, tagged, slackMarkup} {
		for _, batch := range [][]message{{m}, {m, m}} {
			if text := k.fit(batch, "", 4000).text(); !strings.Contains(text, "x＠channel＠corp") ||
				strings.Contains(text, "@c") || !strings.Contains(text, "id 7@1") {
				t.Error(text)
			}
		}
	}
}

func TestLargestDigestOfNotificationsArrivesOnceAndWhole(t *testing.T) {
	eachChat(t, func(t *testing.T, _ chatCase, chat testChat) {
		var batch []message
		for id := range digestLines + 1 {
			m := requestMessage(id, strings.Repeat(`&"`, 2000))
			m.Ticket = strings.Repeat("<ü@", 2000)
			m.Hosts = []statement.HostName{statement.HostName(strings.Repeat("h", 250))}
			batch = append(batch, m)
		}
		all := ""
		for _, s := range append(chat.deliver(batch[0]), chat.deliver(batch[1:]...)...) {
			all += s.text
		}
		for _, m := range batch {
			if n := strings.Count(all, "id "+m.ID+","); n != 1 {
				t.Errorf("message %s arrived %d times", m.ID, n)
			}
		}
		if n := strings.Count(all, toType); n != len(batch) {
			t.Errorf("%d messages say what to type", n)
		}
	})
}

func TestChatOutageDoesNotCountAsDelivery(t *testing.T) {
	eachChat(t, func(t *testing.T, _ chatCase, chat testChat) {
		m := requestMessage(1, "")
		outside.Store(nil)
		chat.fail(false, m)
		outside.Store(chat.chatMock)
		for _, answer := range []func(http.ResponseWriter, *http.Request){
			func(w http.ResponseWriter, _ *http.Request) { http.Error(w, chat.raw, http.StatusBadGateway) },
			func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		} {
			chat.with(func() { chat.intercept = answer })
			chat.fail(false, m)
		}
		chat.with(func() { chat.intercept = nil })
		if got := chat.deliver(m); len(got) != 1 {
			t.Errorf("after the outage it shows %q", got)
		}
	})
}

func TestLoginPageResponseDoesNotCountAsDelivery(t *testing.T) {
	for name, c := range chatCases {
		if name == "pushover" { // the library follows the redirect
			continue
		}
		chat := newTestChat(t, c, c.urls[0])
		chat.with(func() {
			chat.intercept = func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/login" && (name == "teams" || name == "generic") { // these confirm by status alone
					http.Redirect(w, r, "/login", http.StatusFound)
				}
				io.WriteString(w, "<html>Sign in</html>")
			}
		})
		chat.fail(name == "generic", requestMessage(1, ""))
	}
}

// Teams and generic confirm by status alone, and a redirect by 307 keeps the method.
func TestHTMLPageAfterRedirectDoesNotCountAsDelivery(t *testing.T) {
	for _, name := range []string{"teams", "generic"} {
		chat := newTestChat(t, chatCases[name], chatCases[name].urls[0])
		for said, delivered := range map[string]bool{"<!DOCTYPE html><title>Sign in</title>": false, "": true} {
			chat.with(func() {
				chat.intercept = func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path != "/next" {
						http.Redirect(w, r, "/next", http.StatusTemporaryRedirect)
					} else if io.WriteString(w, said); strings.Contains(r.Referer(), "secret") {
						t.Errorf("%s passes its URL on: %s", name, r.Referer())
					}
				}
			})
			if _, err := chat.sender.send(t.Context(), []message{requestMessage(1, "")}); delivered != (err == nil) {
				t.Errorf("%s, after %q: %v", name, said, err)
			}
		}
	}
}

func TestChatMessageIsDroppedOnlyOnPermanentRejection(t *testing.T) {
	eachChat(t, func(t *testing.T, c chatCase, chat testChat) {
		chat.with(func() { chat.refuses = true })
		t.Log(chat.fail(c.final, requestMessage(1, "")))
		// With a wrong key, messages wait for the right one.
		wrong := newTestChat(t, c, strings.ReplaceAll(c.urls[0], "KEY", strings.Replace(chatKey, "0", "1", 1)))
		t.Log(wrong.fail(false, requestMessage(1, "")))
	})
}

func TestRetryDelayRequestedByEachChatServiceIsRead(t *testing.T) {
	eachChat(t, func(t *testing.T, _ chatCase, c testChat) {
		c.with(func() {
			c.busy = true
			c.refuses = true
		})
		err := c.fail(false, requestMessage(1, ""))
		_, isOurs := c.sender.(*chat)
		if r, is := errors.AsType[*refusal](err); isOurs && (!is || r.retryAfter != 90*time.Second) {
			t.Errorf("%#v", err)
		}
	})
}

func wantRooms(t *testing.T, got []shown, want string) {
	t.Helper()
	var rooms []string
	for _, s := range got {
		rooms = append(rooms, fmt.Sprint(s.room, "=", strings.Count(s.text, toType)))
	}
	if got := strings.Join(rooms, " "); got != want {
		t.Errorf("rooms and their messages are %q, want %q", got, want)
	}
}

func TestEachChatRoomGetsAMessageOnlyOnceEvenIfAnotherRoomFails(t *testing.T) {
	one := requestMessage(1, "")
	two := requestMessage(2, "")
	chat := newTestChat(t, chatCases["telegram"], telegramBot+"gone,slow,quick")
	chat.with(func() { chat.busy = true })
	chat.fail(false, one)
	wantRooms(t, chat.take(), "quick=1")
	chat.with(func() { chat.busy = false })
	if err := chat.fail(true, one, two); !strings.Contains(err.Error(), "recipient 1 of 3") {
		t.Error(err)
	}
	wantRooms(t, chat.take(), "slow=2 quick=1")
	chat.fail(true, two)
	wantRooms(t, chat.take(), "")
}

func TestMatrixSenderLogsInOnceAndJoinsEachRoomOnce(t *testing.T) {
	chat := newTestChat(t, chatCases["matrix"], matrixUser+"?rooms=#gone:corp.example,#{person}:corp.example")
	for id, to := range []statement.Person{"bob", "carol", "bob"} {
		m := requestMessage(id, "")
		m.to = to
		chat.fail(true, m)
		wantRooms(t, chat.take(), "!"+string(to)+":corp.example=1")
	}
	if chat.logins != 1 || chat.joins != 2 {
		t.Errorf("%d logins and %d joins", chat.logins, chat.joins)
	}
	chat = newTestChat(t, chatCases["matrix"], matrixUser)
	chat.deliver(requestMessage(1, ""))
	chat.with(func() { chat.logins++ }) // the session ends
	chat.fail(false, requestMessage(2, ""))
	wantRooms(t, chat.deliver(requestMessage(2, "")), "!ops:corp.example=1")
	chat.with(func() { chat.refuses = true })
	if err := chat.fail(false, requestMessage(3, "")); !strings.Contains(err.Error(), "not in any room") {
		t.Error(err)
	}
}

func TestDuplicateMessagesAreDeduplicatedPerDeployment(t *testing.T) {
	for _, name := range []string{"pagerduty", "matrix"} {
		chat := newTestChat(t, chatCases[name], chatCases[name].urls[0])
		m := requestMessage(1, "")
		first := chat.deliver(m)
		again := chat.deliver(m)
		m.deployment = "d2"
		if other := chat.deliver(m); len(first) != 1 || len(again) != 0 || len(other) != 1 {
			t.Errorf("%s shows %d, %d and %d", name, len(first), len(again), len(other))
		}
	}
}

func TestURLOptionsAndAlertSeverityReachTheChatService(t *testing.T) {
	m := requestMessage(1, "")
	m.Severity = policy.Critical
	for _, c := range []struct{ name, address, want string }{
		{"slack", slackHook, `"verbatim":true}}],"unfurl_links":false`},
		{"slack", "slack://hook:T00000000-B00000000-KEY@webhook?title=Lab&icon=key", `"text":"Lab: pim-ssh: alice`},
		{"slack", "slack://pim@T00000000/B00000000/KEY?icon=key&thread_ts=1.2", `"thread_ts":"1.2","username":"pim","icon_emoji":"key"`},
		{"pagerduty", "pagerduty:///KEY?source=lab", `"source":"lab","severity":"critical"`},
		{"telegram", telegramBot + "-100:7", `"chat_id":"-100","message_thread_id":7`},
		{"discord", "discord://KEY@1234567?thread_id=7", `?thread_id=7&wait=true`},
		{"discord", "discord://KEY@1234567", `"allowed_mentions":{"parse":[]}`},
		{"mattermost", "mattermost://pim@chat.corp.example/KEY/ops", `"channel":"ops","username":"pim"`},
		{"matrix", matrixUser, `"m.mentions":{}`},
		{"ntfy", "ntfy://:KEY@ntfy.corp.example/pim?tags=key", `Priority:[max] Tags:[key]`},
		{"gotify", "gotify://push.corp.example/gotify/KEY", `"priority":8`},
		{"generic", "generic://bot.corp.example/?@xApiKey=KEY&__title=a&method=PUT", `PUT bot.corp.example/?title=a`},
		{"generic", "generic://bot.corp.example/?@xApiKey=KEY", `X-Api-Key:[` + chatKey},
		{"generic", "generic+https://bot.corp.example/KEY?template=json&messagekey=text&$a=b", `{"a":"b","text":"pim-ssh: `},
	} {
		if got := newTestChat(t, chatCases[c.name], c.address).deliver(m); !strings.Contains(got[0].raw, c.want) {
			t.Errorf("%s: want %s in %s", c.address, c.want, got[0].raw)
		}
	}
}

func TestInvalidChatURLGetsExplanatoryError(t *testing.T) {
	for address, want := range map[string]string{
		"teams://secret@tenant/a/b/c?host=corp.webhook.office.com": "Microsoft has retired",
		"teams+https://corp.webhook.office.com/webhookb2/secret":   "Microsoft has retired",
		"https://corp.webhook.office.com/webhookb2/secret":         "Microsoft has retired",
		"https://prod-1.westeurope.logic.azure.com/secret":         "no sig=",
		"https://hooks.slack.com/triggers/T0/1/secret":             "use an incoming webhook",
		"https://hooks.slack.com.corp.example/services/secret":     "requires signing_key",
		"slack://secret@webhook":                                   "Slack's own webhook URL",
		"slack://xoxb-123456789-987654321-" + chatKey + "@webhook": "requires a channel",
		"slack+http://corp.example/secret":                         "only for loopback",
		"https://events.pagerduty.com/v2/enqueue":                  "integration key",
		"pagerduty:///" + chatKey + "?action=resolve":              "remove action",
		"pagerduty+http://127.0.0.1:1/" + chatKey:                  "always use TLS",
		"pagerduty+http://localhost/" + chatKey:                    "always use TLS",
		"telegram://1:secret@telegram":                             "chats=CHAT",
		"telegram://1:secret@telegram?chats=1&ParseMode=HTML":      "as markup",
		"discord://secret@1/raw":                                   "without /raw",
		"mattermost://corp.example/hooks/secret":                   "mattermost+https",
		"matrix://pim:secret@corp.example?roms=a:b":                "unknown option: expected rooms",
		"matrix://pim:secret@corp.example?rooms=ops":               "must include its server",
		"ntfy://secret": "HOST/TOPIC",
		"gotify://corp.example/secret?priority=high": "a number",
		"generic://corp.example/secret?template=x":   "template=json",
		"pushover://secret":                          "shoutrrr's manual",
		"secret@corp.example":                        "mail requires a server",
		"mailto:secret@corp.example":                 "mail requires a server",
		"logger://":                                  "is not supported",
		"secret":                                     "unsupported URL",
	} {
		var journal bytes.Buffer
		n := New(Config{Destinations: []Destination{{Endpoint: Endpoint{Name: "a", URL: address}}}, Log: slog.New(slog.NewTextHandler(&journal, nil)),
			History: history.New(new(logtest.Leaves), func(summary.Event) {}), Now: brokertest.Now})
		for _, said := range []string{n.Deliveries()["a"].Error, journal.String()} {
			if !strings.Contains(said, want) || strings.Contains(said, "secret") {
				t.Errorf("%s: want %q in %q", address, want, said)
			}
		}
	}
}

// The receiver verifies as standard-webhooks/standard-webhooks does in libraries/go/webhook.go, which decodes its key as
// base64 with or without whsec_.
func TestErrorExplainsHowToEncodeSigningKeyIfWebhookRejectsSignature(t *testing.T) {
	const plain = "0123456789abcdef0123456789abcdef"
	dir := credentials(t.TempDir())
	if err := os.WriteFile(string(dir)+"/key", []byte(plain), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Destination{Endpoint: Endpoint{URL: logicApp, SigningKey: "key"}}.route(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer outside.Store(nil)
	for given, verifies := range map[string]bool{plain: false, "whsec_" + base64.StdEncoding.EncodeToString([]byte(plain)): true} {
		outside.Store(&chatMock{serve: func(_ *chatMock, r *http.Request, body []byte) (int, string) {
			key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(given, "whsec_"))
			mac := hmac.New(sha256.New, key)
			fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Timestamp"), body)
			if r.Header.Get("Webhook-Signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
				return http.StatusUnauthorized, ""
			}
			return http.StatusOK, ""
		}})
		_, err := r.sender.send(t.Context(), []message{requestMessage(1, "")})
		if verifies != (err == nil) || (err != nil && !strings.Contains(err.Error(), "in base64, prefixed with whsec_")) {
			t.Errorf("%s: %v", given, err)
		}
	}
}

func FuzzChatURL(f *testing.F) {
	for _, c := range chatCases {
		for _, address := range c.urls {
			f.Add(strings.ReplaceAll(address, "KEY", chatKey))
		}
	}
	f.Fuzz(func(t *testing.T, address string) {
		if s, err := newChat(Endpoint{}, withService(address, false), ""); s == nil && err == nil {
			t.Error("neither a sender nor an error")
		}
	})
}

func FuzzChatReply(f *testing.F) {
	f.Add(429, `{"ok":false,"retry_after":1e300,"parameters":{"retry_after":-1}}`)
	f.Add(200, `{"id":"1","joined_rooms":[]}`)
	f.Fuzz(func(t *testing.T, status int, body string) {
		r := readReply(answer{status: status, body: []byte(body)})
		err := (&caller{httpSender: httpSender{secrets: mask([]string{chatKey})}}).verdict(r, nil, r.OK)
		if r.retryAfter < 0 || r.retryAfter > maxRetryAfter || (err == nil && status/100 != 2) ||
			(err != nil && (len(err.Error()) > maxError || strings.Contains(err.Error(), chatKey))) {
			t.Error(r.retryAfter, err)
		}
	})
}
