package notify

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

var telegramToken = regexp.MustCompile(`^[0-9]+:[A-Za-z0-9_-]+$`)

type telegramMessage struct {
	Chat      string `json:"chat_id"`
	Thread    int    `json:"message_thread_id,omitzero"`
	Text      string `json:"text"`
	ParseMode string `json:"parse_mode"`
	NoPreview bool   `json:"disable_web_page_preview"`
	Silent    bool   `json:"disable_notification"`
}

// openTelegram reads telegram://TOKEN@telegram?chats=CHAT,CHAT:THREAD.
func openTelegram(c *caller, u *url.URL, o options) (channel, error) {
	password, _ := u.User.Password()
	token := u.User.Username() + ":" + password
	chats := o.list("chats", "channels")
	if !telegramToken.MatchString(token) || len(chats) == 0 {
		return channel{}, errors.New("expected telegram://TOKEN@telegram?chats=CHAT")
	}

	rooms := func(context.Context) ([]string, error) { return chats, nil }
	return channel{tagged, rooms, func(ctx context.Context, room string, p post) error {
		id, topic, _ := strings.Cut(room, ":")
		thread, _ := strconv.Atoi(topic) // 0 if no thread is given
		r, err := c.postJSON(ctx, "https://api.telegram.org/bot"+token+"/sendMessage", nil,
			telegramMessage{id, thread, p.text(), "HTML", true, o.no("notification")})
		if len(r.body) > 0 && r.body[0] != '{' { // a response that is not JSON did not come from Telegram
			return c.verdict(r, err, false)
		}
		return c.verdict(r, err, r.OK, http.StatusBadRequest, http.StatusForbidden)
	}}, nil
}
