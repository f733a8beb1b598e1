package notify

import (
	"cmp"
	"encoding/json/v2"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// This file has mocks of the services, each written from the sources that its comment names.

// chatKey is the secret in every test URL, and the only one that the mocks accept.
const chatKey = "R0ABCDEFsecret0123456789ABCDEFGH"

// shown is a message as a service received it.
type shown struct {
	room, preview, text string
	raw                 string // the request's headers, query and body
}

type chatMock struct {
	serve func(m *chatMock, r *http.Request, body []byte) (status int, text string)

	mu        sync.Mutex // guards the rest
	shown     []shown
	raw       string
	intercept func(http.ResponseWriter, *http.Request) // if set, answers instead of the service
	refuses   bool                                     // refuse permanently, for example because the channel was deleted
	busy      bool                                     // the rate limit is reached, for 90 seconds
	logins    int
	joins     int
	seen      []string // keys by which the service drops a repeated message
}

func (m *chatMock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	m.raw = fmt.Sprint(r.Method, " ", r.Host, r.URL, r.Header, string(body))
	if m.intercept != nil {
		m.intercept(w, r)
		return
	}
	status, text := m.serve(m, r, body)
	if status == http.StatusTooManyRequests && !strings.Contains(text, "retry_after") {
		w.Header().Set("Retry-After", "90")
	}
	w.WriteHeader(status)
	io.WriteString(w, text)
}

func (m *chatMock) with(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

// take returns what was shown since the last call.
func (m *chatMock) take() (all []shown) {
	m.with(func() {
		all = m.shown
		m.shown = nil
	})
	return all
}

func (m *chatMock) show(room, preview, text string) {
	m.shown = append(m.shown, shown{room, cmp.Or(preview, strings.Split(text, "\n")[0]), text, m.raw})
}

func (m *chatMock) isNew(key string) bool {
	defer func() { m.seen = append(m.seen, key) }()
	return !slices.Contains(m.seen, key)
}

func decodeLoosely(body []byte, value any) bool {
	return json.Unmarshal(body, value, json.MatchCaseInsensitiveNames(true)) == nil
}

// slack follows docs.slack.dev: "Sending messages using incoming webhooks", its changelog of 2016-05-17 on errors, the
// section block and chat.postMessage, as the SDKs and other clients quote them.
func (m *chatMock) slack(r *http.Request, body []byte) (int, string) {
	var got struct {
		Text, Channel string
		Blocks        []struct{ Text struct{ Text string } }
	}
	isAPI := r.Host+r.URL.Path == "slack.com/api/chat.postMessage"
	no := func(status int, word string) (int, string) {
		if isAPI {
			return 200, `{"ok":false,"error":"` + word + `"}`
		}
		return status, word
	}
	switch {
	case m.busy:
		return 429, "rate_limited"
	case isAPI && r.Header.Get("Authorization") != "Bearer xoxb-123456789-987654321-"+chatKey:
		return no(0, "invalid_auth")
	case !isAPI && r.Host+r.URL.Path != "hooks.slack.com/services/T00000000/B00000000/"+chatKey:
		return no(404, "no_service")
	case !decodeLoosely(body, &got) || len(got.Blocks) != 1:
		return no(400, "invalid_payload")
	case utf8.RuneCountInString(got.Blocks[0].Text.Text) > 3000:
		return no(400, "invalid_blocks")
	case isAPI && (m.refuses || got.Channel != "C0123"):
		return no(0, "channel_not_found")
	case m.refuses:
		return no(410, "channel_is_archived")
	}
	m.show(got.Channel, cmp.Or(got.Text, "no preview"), got.Blocks[0].Text.Text)
	if isAPI {
		return 200, `{"ok":true,"channel":"C0123","ts":"1503435956.000247"}`
	}
	return 200, "ok"
}

// teams follows MicrosoftDocs/msteams-docs, issues 11274 and 11730, and the errors that other clients record. A workflow
// answers 202, and then drops a card of more than 28 672 bytes, of which Teams adds about 4 500 itself.
func (m *chatMock) teams(r *http.Request, body []byte) (int, string) {
	var got struct {
		Type, Summary string
		Attachments   []struct {
			ContentType string
			Content     struct {
				Type string
				Body []struct {
					Inlines []struct{ Text string }
					Actions []struct{ URL string }
				}
			}
		}
	}
	switch {
	case m.busy:
		return 429, ""
	case r.URL.Query().Get("sig") != chatKey || r.URL.Query().Get("sp") != "/triggers/manual/run":
		return 401, `{"error":{"code":"AuthorizationFailed"}}`
	case m.refuses:
		return 400, `{"error":{"code":"WorkflowTriggerIsNotEnabled"}}`
	case !decodeLoosely(body, &got) || got.Type != "message" || len(got.Attachments) != 1 || len(body) > 28_672-4500 ||
		got.Attachments[0].ContentType != "application/vnd.microsoft.card.adaptive" ||
		got.Attachments[0].Content.Type != "AdaptiveCard":
		return 202, ""
	}
	text := ""
	for _, element := range got.Attachments[0].Content.Body {
		for _, run := range element.Inlines {
			text += run.Text + "\n"
		}
		for _, action := range element.Actions {
			text += action.URL + "\n"
		}
	}
	m.show("", got.Summary, text)
	return 202, ""
}

// pagerDuty follows PagerDuty/developer-docs, docs/events-API-v2: 01-Overview.md and 02-Trigger-Events.md.
func (m *chatMock) pagerDuty(r *http.Request, body []byte) (int, string) {
	var got struct {
		RoutingKey, EventAction, DedupKey string
		Payload                           struct {
			Summary, Source, Severity string
			CustomDetails             map[string]string
		}
	}
	switch {
	case m.busy:
		return 429, ""
	case r.URL.Path != "/v2/enqueue":
		return 404, ""
	case decodeLoosely(body, &got) && got.RoutingKey != chatKey: // https://github.com/robusta-dev/robusta/issues/571
		return 400, "Invalid routing key"
	case m.refuses || !decodeLoosely(body, &got) || len(body) > 512<<10 ||
		got.EventAction != "trigger" || len(got.DedupKey) > 255 || got.Payload.Source == "" || got.Payload.Summary == "" ||
		utf8.RuneCountInString(got.Payload.Summary) > 1024 ||
		!slices.Contains([]string{"critical", "error", "warning", "info"}, got.Payload.Severity):
		return 400, `{"status":"invalid event","message":"Event object is invalid"}`
	case m.isNew(got.DedupKey):
		m.show("", got.Payload.Summary, got.Payload.CustomDetails["message"])
	}
	return 202, `{"status":"success","message":"Event processed"}`
}

// rendered returns the text of an HTML fragment without its tags, and reports whether the fragment is well-formed.
func rendered(html string) (text string, isValid bool) {
	d := xml.NewDecoder(strings.NewReader("<p>" + strings.ReplaceAll(html, "<br>", "\n") + "</p>"))
	for {
		token, err := d.Token()
		if chars, is := token.(xml.CharData); is {
			text += string(chars)
		} else if err != nil {
			return text, err == io.EOF
		}
	}
}

// telegram follows tdlib/telegram-bot-api (Query.h has the form of answers), and the limit of sendMessage. The chat "gone"
// has blocked the bot, and "slow" is limited while the mock is busy.
func (m *chatMock) telegram(r *http.Request, body []byte) (int, string) {
	var got struct{ ChatID, Text, ParseMode string }
	no := func(status int, why string) (int, string) {
		return status, fmt.Sprintf(`{"ok":false,"error_code":%d,"description":%q}`, status, why)
	}
	decodeLoosely(body, &got)
	switch text, isValid := rendered(got.Text); {
	case m.busy && got.ChatID != "quick":
		return 429, `{"ok":false,"error_code":429,"description":"Too Many Requests","parameters":{"retry_after":90}}`
	case r.URL.Path != "/bot1234:"+chatKey+"/sendMessage":
		return no(401, "Unauthorized")
	case m.refuses || got.ChatID == "gone":
		return no(403, "Forbidden: bot was blocked by the user")
	case !isValid || got.ParseMode != "HTML":
		return no(400, "Bad Request: can't parse entities")
	case utf8.RuneCountInString(text) > 4096:
		return no(400, "Bad Request: message is too long")
	}
	m.show(got.ChatID, "", got.Text)
	return 200, `{"ok":true,"result":{"message_id":1}}`
}

// discord follows "Execute Webhook" and the error codes in discord/discord-api-docs.
func (m *chatMock) discord(r *http.Request, body []byte) (int, string) {
	var got struct{ Content string }
	switch {
	case m.busy:
		return 429, `{"message":"You are being rate limited.","retry_after":90.0,"global":false}`
	case r.URL.Path != "/api/webhooks/1234567/"+chatKey:
		return 404, `{"message":"Unknown Webhook","code":10015}`
	case m.refuses || !decodeLoosely(body, &got) || utf8.RuneCountInString(got.Content) > 2000:
		return 400, `{"message":"Invalid Form Body","code":50035}`
	}
	m.show("", "", got.Content)
	if r.URL.Query().Get("wait") != "true" {
		return 204, ""
	}
	return 200, `{"id":"1","type":0}`
}

// mattermost follows mattermost/mattermost, server/channels/web/webhook.go. Older databases take 4000 characters.
func (m *chatMock) mattermost(r *http.Request, body []byte) (int, string) {
	var got struct{ Text, Channel string }
	switch {
	case m.busy:
		return 429, "limit exceeded"
	case m.refuses || !strings.HasSuffix(r.URL.Path, "/hooks/"+chatKey) || !decodeLoosely(body, &got) ||
		utf8.RuneCountInString(got.Text) > 4000:
		return 400, `{"id":"web.incoming_webhook.general.app_error","message":"Failed to handle the payload for incoming webhook ` +
			r.URL.Path + `.","status_code":400}`
	}
	m.show(got.Channel, "", got.Text)
	return 200, "ok"
}

var matrixSend = regexp.MustCompile(`^PUT rooms/(![^/]+)/send/m\.room\.message/([^/]+)$`)

// matrix follows matrix-org/matrix-spec (data/api/client-server/room_send.yaml) and Synapse's JoinRoomAliasServlet, which
// wants a JSON object. Only the token of the last login is valid, and nobody may join #gone.
func (m *chatMock) matrix(r *http.Request, body []byte) (int, string) {
	var got struct {
		Password, MsgType, Body, FormattedBody string
		Identifier                             struct{ User string }
	}
	call := r.Method + " " + strings.TrimPrefix(r.URL.Path, "/_matrix/client/v3/")
	session := fmt.Sprint("syt_secret", m.logins)
	switch send := matrixSend.FindStringSubmatch(call); {
	case m.busy:
		return 429, `{"errcode":"M_LIMIT_EXCEEDED","retry_after_ms":90000}`
	case r.Method != "GET" && (!decodeLoosely(body, &got) || body[0] != '{'):
		return 400, `{"errcode":"M_BAD_JSON"}`
	case call == "POST login" && (got.Identifier.User != "pim" || got.Password != chatKey):
		return 403, `{"errcode":"M_FORBIDDEN","error":"Invalid username or password"}`
	case call == "POST login":
		m.logins++
		return 200, fmt.Sprintf(`{"access_token":"syt_secret%d"}`, m.logins)
	case !slices.Contains([]string{"Bearer " + session, "Bearer " + chatKey}, r.Header.Get("Authorization")):
		return 401, `{"errcode":"M_UNKNOWN_TOKEN","error":"` + r.Header.Get("Authorization") + `"}`
	case call == "GET joined_rooms" && m.refuses:
		return 200, `{"joined_rooms":[]}`
	case call == "GET joined_rooms":
		return 200, `{"joined_rooms":["!ops:corp.example"]}`
	case m.refuses || strings.HasPrefix(call, "POST join/#gone:"):
		return 403, `{"errcode":"M_FORBIDDEN","error":"You are not invited to this room."}`
	case strings.HasPrefix(call, "POST join/"):
		m.joins++
		return 200, `{"room_id":"!` + call[len("POST join/#"):] + `"}`
	case send == nil || got.MsgType != "m.text":
		return 404, `{"errcode":"M_UNRECOGNIZED"}`
	case len(body) > 65_536:
		return 413, `{"errcode":"M_TOO_LARGE"}`
	case m.isNew(send[2]):
		m.show(send[1], strings.Split(got.Body, "\n")[0], got.FormattedBody)
	}
	return 200, `{"event_id":"$1"}`
}

// ntfy follows binwiederhier/ntfy, server/errors.go. A body of more than 4096 bytes would be an attachment.
func (m *chatMock) ntfy(r *http.Request, body []byte) (int, string) {
	switch _, password, _ := r.BasicAuth(); {
	case m.busy:
		return 429, `{"code":42901,"http":429,"error":"limit reached"}`
	case password != chatKey:
		return 401, `{"code":40101,"http":401,"error":"unauthorized"}`
	case m.refuses || len(body) > 4096:
		return 400, `{"code":40014,"http":400,"error":"invalid request"}`
	}
	m.show(r.URL.Path, r.Header.Get("Title"), string(body))
	return 200, `{"id":"xE73Iyuabi","event":"message"}`
}

// gotify follows gotify/server, auth/authentication.go. Gotify has no limit of its own, and MySQL's is 64 KiB.
func (m *chatMock) gotify(r *http.Request, body []byte) (int, string) {
	var got struct{ Title, Message string }
	switch {
	case m.busy:
		return 429, ""
	case r.URL.Path != "/gotify/message" || r.Header.Get("X-Gotify-Key") != chatKey:
		return 401, `{"error":"Unauthorized","errorCode":401}`
	case m.refuses || !decodeLoosely(body, &got) || got.Message == "" || len(got.Message) > 65_535:
		return 400, `{"error":"Bad Request","errorCode":400}`
	}
	m.show("", got.Title, got.Message)
	return 200, `{"id":25,"appid":5}`
}

// join follows shoutrrr's client for the request, and what other clients record of its failures, which have status 200.
func (m *chatMock) join(r *http.Request, _ []byte) (int, string) {
	query := r.URL.Query()
	if m.busy {
		return 429, ""
	} else if m.refuses || query.Get("apikey") != chatKey || query.Get("deviceIds") != "phone" {
		return 200, `{"success":false,"errorMessage":"No device to send message to"}`
	}
	m.show("", query.Get("title"), query.Get("text"))
	return 200, `{"success":true}`
}

// generic is a webhook that accepts any text.
func (m *chatMock) generic(r *http.Request, body []byte) (int, string) {
	if m.busy {
		return 429, ""
	} else if m.refuses || !strings.Contains(m.raw, chatKey) {
		return 403, r.URL.String()
	}
	m.show("", "", string(body))
	return 204, ""
}

// pushover follows shoutrrr's client for the request. A message has at most 1024 characters.
func (m *chatMock) pushover(_ *http.Request, body []byte) (int, string) {
	form, _ := url.ParseQuery(string(body))
	if m.refuses || form.Get("token") != chatKey || utf8.RuneCountInString(form.Get("message")) > 1024 {
		return 400, `{"status":0}`
	}
	m.show("", "", form.Get("message"))
	return 200, `{"status":1}`
}
