package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/textproto"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
)

// smtpScript is a scripted SMTP server (RFC 5321). It maps each command to its reply; the key "" is the greeting, and
// "." is the end of the message. Replies separated by | are used in turn.
// TestReplyFromPostfixDecidesIfMailIsDeliveredRetriedOrDiscarded uses a real server.
type smtpScript map[string]string

// serve runs the script on one connection, and returns everything that the client sent.
func (script smtpScript) serve(conn net.Conn) string { return script.resume(conn, map[string]int{}) }

// resume is like serve, but continues after the replies that turns has counted for each command.
func (script smtpScript) resume(conn net.Conn, turns map[string]int) string {
	defer conn.Close()
	var heard strings.Builder
	peer := textproto.NewConn(conn)
	for verb := ""; ; {
		usual := map[string]string{"": "220 hello", "AUTH": "235 ok", "DATA": "354 go on", "QUIT": "221 bye"}[verb]
		replies := strings.Split(cmp.Or(script[verb], usual, "250 ok"), "|")
		reply := replies[min(turns[verb], len(replies)-1)]
		turns[verb]++
		if reply == "hang up" {
			return heard.String()
		}
		peer.PrintfLine("%s", reply)
		if strings.HasPrefix(reply, "354") {
			content, _ := peer.ReadDotBytes()
			heard.Write(content)
			verb = "."
			continue
		}
		line, err := peer.ReadLine()
		if err != nil {
			return heard.String()
		}
		heard.WriteString(line + "\n")
		if !strings.HasPrefix(reply, "334") {
			verb, _, _ = strings.Cut(line, " ")
		}
	}
}

func mailBatch(count int, why string) (batch []message) {
	for i := range count {
		batch = append(batch, message{Event: summary.Event{ID: fmt.Sprint(i), Kind: kindTest, Actor: "frank", Why: why}})
	}
	return batch
}

// listenForMail returns a sender whose URL has this user and these options, and the port that it dials.
func listenForMail(t *testing.T, user, options string) (sender, net.Listener) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	to, err := newMail(Destination{}, "smtp://"+user+listener.Addr().String()+"/?from=pim@test&to=a+b@test"+options, "")
	if err != nil {
		t.Fatal(err)
	}
	return to, listener
}

func TestSMTPRepliesDecideWhetherMailIsSentRetriedOrDropped(t *testing.T) {
	const login, long = "pim:hunter2%21@", 900
	for name, c := range map[string]struct {
		script        smtpScript
		user, options string
		count, why    int
		want          string // of the result, and after it all that the server heard
	}{
		"delivered": {want: `^1 <nil>\nEHLO \S+\nMAIL FROM:<pim@test>\nRCPT TO:<a\+b@test>\nDATA\n.*QUIT\n$`},
		"released options": {options: "&UseStartTLS=No&Auth=Unknown&encryption=None&subject=x&timeout=5s&clienthost=b1.test",
			want: "^1 <nil>\nEHLO b1.test\n"},
		"no goodbye":      {script: smtpScript{"QUIT": "hang up"}, want: "^1 <nil>"},
		"no confirmation": {script: smtpScript{".": "hang up"}, want: "^0 mail to .*closed the connection"},
		"busy":            {script: smtpScript{"": "421 busy"}, want: "^0 mail to .*421 busy"},
		"greylisted":      {script: smtpScript{"RCPT": "450 4.2.0 greylisted"}, want: "^0 mail to .*greylisted"},
		"full":            {script: smtpScript{"RCPT": "552 5.2.2 full"}, want: "^0 mail to .*full"},
		"full at the end": {script: smtpScript{".": "552 5.2.2 full"}, want: "^0 mail to .*full"},
		"no relaying":     {script: smtpScript{"RCPT": "550 5.7.54 unable to relay"}, want: "^0 mail to .*relay"},
		"sender refused":  {script: smtpScript{"MAIL": "550 not you"}, want: "^0 mail to .*not you"},
		"unknown":         {script: smtpScript{"RCPT": "550 5.1.1 unknown"}, want: `^0 rejected: mail to a\+b@test: .*550`},
		"spam":            {script: smtpScript{".": "554 5.7.1 spam"}, count: 4, want: "^0 rejected: (.*DATA){3}"},
		"refused once":    {script: smtpScript{".": "554 5.2.0 no|250 ok"}, want: "^1 <nil>"},
		"quota for one":   {script: smtpScript{".": "554 Quota|250 ok|554 Quota"}, want: "^0 mail to .*Quota"},
		"spam in part":    {script: smtpScript{".": "554 5.7.1 spam|250 ok"}, count: 4, want: "^2 <nil>"},
		"too large":       {script: smtpScript{".": "552 too much|250 ok"}, count: 10, want: "^5 <nil>"},
		"one is too large": {script: smtpScript{".": "552 5.3.4 too big|250 ok"}, why: long,
			want: "^1 <nil>(.*x{70}){9}.*DATA.*reason: > xxx"},
		"all are too large":    {script: smtpScript{".": "552 5.3.4 too big"}, want: "^0 mail to .*too big"},
		"no needless SMTPUTF8": {script: smtpScript{"EHLO": "250-x\r\n250 SMTPUTF8"}, want: "^1 <nil>.*FROM:<pim@test>\n"},
		"endless reply":        {script: smtpScript{"": strings.Repeat("220-"+strings.Repeat("x", 999)+"\r\n", 1100)}, want: "^0 mail to"},
		"TLS required":         {options: "&requirestarttls=yes", want: `^0 .*does not offer STARTTLS[^\n]*\nEHLO \S+\nQUIT\n$`},
		"TLS at once":          {options: "&encryption=ImplicitTLS", want: "^0 .*does not use implicit TLS"},
		"PLAIN":                {user: login, want: "^1 <nil>.*AUTH PLAIN AHBpbQBodW50ZXIyIQ==\n"},
		"LOGIN": {user: login, script: smtpScript{"EHLO": "250-x\r\n250 AUTH LOGIN", "AUTH": "334 VQ==|334 UA==|235 ok"},
			want: "^1 <nil>.*AUTH LOGIN\ncGlt\naHVudGVyMiE=\n"},
		"XOAUTH2":          {user: login, options: "&auth=OAuth2", want: "^1 <nil>.*AUTH XOAUTH2 dXNlcj1waW0BYXV0aD1CZWFyZXIg"},
		"an expired token": {user: login, options: "&auth=oauth2", script: smtpScript{"AUTH": "535 no"}, want: "^0 .*set tokenurl"},
		"CRAM-MD5, as in RFC 2195": {user: "tim:tanstaaftanstaaf@", options: "&auth=CRAMMD5",
			script: smtpScript{"AUTH": "334 PDE4OTYuNjk3MTcwOTUyQHBvc3RvZmZpY2UucmVzdG9uLm1jaS5uZXQ+|235 ok"},
			want:   "^1 <nil>.*dGltIGI5MTNhNjAyYzdlZGE3YTQ5NWI0ZTZlNzMzNGQzODkw"},
		"only the password is hidden": {user: login, options: "&clienthost=localhost",
			script: smtpScript{"AUTH": "535 localhost: hunter2! AHBpbQBodW50ZXIyIQ== aHVudGVyMiE=|501 no"},
			want:   `^0 mail to .*535 localhost: \*\*\* \*\*\* \*\*\*\n`},
	} {
		t.Run(name, func(t *testing.T) {
			to, listener := listenForMail(t, c.user, c.options)
			taken, heard, err := sendTo(t, to, listener, mailBatch(max(c.count, 1), strings.Repeat("x", c.why)), c.script)
			if got := fmt.Sprintf("%d %v\n%s", taken, err, heard); !regexp.MustCompile("(?s)" + c.want).MatchString(got) {
				t.Errorf("want %s in:\n%.3000s", c.want, got)
			}
			if errors.Is(err, errRejected) != strings.Contains(c.want, "rejected") {
				t.Errorf("given up, or not, wrongly: %v", err)
			}
		})
	}
}

func TestMailGivesUpOnASilentServer(t *testing.T) {
	to, listener := listenForMail(t, "", "")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			fmt.Fprint(conn, "220 hello\r\n")
			conn.Read(make([]byte, 1))
			cancel()
			io.Copy(io.Discard, conn)
		}
	}()
	if _, err := to.send(ctx, mailBatch(1, "")); err == nil || !strings.Contains(err.Error(), "timed out waiting for") {
		t.Errorf("got %v", err)
	}
}

func TestMailSendsNoPasswordInTheClear(t *testing.T) {
	for _, auth := range []string{"", "plain", "login", "oauth2"} {
		ours, theirs := net.Pipe() // has no loopback address
		heard := make(chan string, 1)
		go func() { heard <- smtpScript{"EHLO": "250-x\r\n250 AUTH PLAIN LOGIN XOAUTH2"}.serve(theirs) }()
		u := mailURL{host: "localhost", user: "u", password: "p", auth: auth, startTLS: true, clientHost: "b1.test"}
		err := u.deliver(ours, &tls.Config{}, letter{})
		ours.Close()
		if said := <-heard; err == nil || !strings.Contains(err.Error(), "was not sent") || said != "EHLO b1.test\nQUIT\n" {
			t.Errorf("auth=%s: %v, after %q", auth, err, said)
		}
	}
}

func TestUnencryptedMailToRemoteServerRequiresExplicitOption(t *testing.T) {
	for options, isRefused := range map[string]bool{"": true, "&starttls=no": false, "&requirestarttls=no": false} {
		u, err := parseMailURL("smtp://mail.test/?from=a@b&to=c@d" + options)
		if err != nil {
			t.Fatal(err)
		}
		ours, theirs := net.Pipe()
		go smtpScript{}.serve(theirs)
		err = u.deliver(ours, &tls.Config{}, letter{from: u.from, to: u.to[0]})
		ours.Close()
		if (err != nil) != isRefused {
			t.Errorf("%q: got %v", options, err)
		}
	}
}

func TestMailKeepsAddressesWithoutDomainOrOutsideASCII(t *testing.T) {
	for address, parameters := range map[string]string{"root": "", "jörg@bücher.test": " SMTPUTF8"} {
		ours, theirs := net.Pipe()
		heard := make(chan string, 1)
		go func() { heard <- smtpScript{"EHLO": "250-x\r\n250 SMTPUTF8"}.serve(theirs) }()
		err := mailURL{auth: "none"}.deliver(ours, &tls.Config{}, letter{from: address, to: address})
		ours.Close()
		said := <-heard
		for _, line := range []string{"MAIL FROM:<%s>" + parameters, "RCPT TO:<%s>", "From: <%s>", "To: %s"} {
			if want := fmt.Sprintf(line, address); err != nil || !strings.Contains(said, "\n"+want+"\n") {
				t.Errorf("%v, want %q in:\n%s", err, want, said)
			}
		}
	}
}

func TestSMTPGreetingUsesConfiguredNameOrFullHostNameOrIPAddress(t *testing.T) {
	for _, c := range [][4]string{ // clienthost, the machine's name, its address, the greeting
		{"", "b1.corp.example", "10.0.0.1", "b1.corp.example"},
		{"", "b1", "10.0.0.1", "[10.0.0.1]"},
		{"", "localhost.localdomain", "fd00::1", "[IPv6:fd00::1]"},
		{"auto", "b1", "10.0.0.1", "b1"},
		{"out.example", "b1.corp.example", "10.0.0.1", "out.example"},
	} {
		if got := (mailURL{clientHost: c[0]}).helloName(c[1], &net.TCPAddr{IP: net.ParseIP(c[2])}); got != c[3] {
			t.Errorf("%q: got %s", c, got)
		}
	}
}

func TestInvalidMailURLGetsSpecificError(t *testing.T) {
	const good = "smtp://u:secret@x/?from=a@b&to=c@d"
	const oauth = "&auth=oauth2&clientid=a&clientsecret=secret&tokenurl="
	for address, want := range map[string]string{
		"smtp://u:1/secret@x/?from=a&to=b":             "malformed",
		"smtp://u:1?secret@x/?from=a&to=b":             "unknown option",
		"smtp://x:99999/?from=a&to=b":                  "port",
		"smtp://x/?from=a":                             "to=ADDRESS",
		"smtp://x/?from=A%20<a@b>&to=b":                "fromname",
		good + "%0D%0ABcc:e@f":                         "to in the URL",
		good + ",":                                     "to in the URL",
		good + "&auth=secret":                          "must be none, plain",
		good + "&encryption=secret":                    "must be auto",
		good + "&starttls=secret":                      "must be yes or no",
		good + "&timeout=10":                           "such as 10s",
		good + "&clienthost=a%0Ab":                     "clienthost",
		good + "&clientsecret=x":                       "needs auth=oauth2, tokenurl",
		good + oauth + "https://x":                     "no password",
		"smtp://u@x/?from=a&to=b" + oauth + "http://x": "must be https",
		good + "&starttls=no":                          "require TLS",
		good + "&skiptlsverify=yes":                    "ignore ca",
	} {
		_, err := newMail(Destination{Endpoint: Endpoint{CA: "file"}}, address, "")
		if err == nil || !strings.Contains(err.Error(), want) || regexp.MustCompile(`\bsecret`).MatchString(err.Error()) {
			t.Errorf("%s: want %q, got %v", address, want, err)
		}
	}
}

func TestMailMessageIDDependsOnContentAndDeployment(t *testing.T) {
	l := letter{from: "pim@corp.example", to: "a@b", subject: "s", body: "id 7", deployment: "d"}
	other := l
	foreign := l
	other.body = "id 8"
	foreign.deployment = "e"
	const released = "<4d5da0c4d6df188e086f173b7dc44a91@corp.example>" // brokers of different versions must agree during an upgrade
	if id := l.message().GetMessageID(); id != released || l.id() == other.id() || l.id() == foreign.id() {
		t.Errorf("%s, %s, %s", id, other.id(), foreign.id())
	}
}

// Whatever the texts are, a reader finds our headers and no others, and the same words.
func FuzzLetter(f *testing.F) {
	f.Add("Zugänge, \"PIM\"", "größer\r\nBcc: x@y", "\r\n.\r\nä")
	f.Add("a\r\nBcc: x@y", "=?utf-8?q?granted?=", strings.Repeat("ü", 900))
	f.Add("", strings.Repeat("ü", 900), "")
	f.Add(strings.Repeat("\x00ü", 100), strings.Repeat("x", 73)+"  "+strings.Repeat("x", 73), "")
	f.Add(`Zugänge\PIM`, "", "")
	f.Add(`CORP\"PIM"`, "", "")
	f.Add(strings.Repeat("\xff", maxFromName), "", "")
	f.Fuzz(func(t *testing.T, name, preview, why string) {
		l := letter{from: "pim@test", fromName: name[:min(len(name), maxFromName)], to: "a@test", date: time.Unix(1e9, 0)}
		l.subject, l.body = plain.write([]note{{preview: preview, lines: []line{{label: "reason: ", text: why}}}}, longestLine)
		var encoded bytes.Buffer
		l.message().WriteTo(&encoded)
		written := encoded.Bytes()
		for line := range strings.SplitSeq(string(written), "\r\n") {
			const longest = 998 // RFC 5322
			if len(line) > longest || strings.ContainsAny(line, "\r\n") || !isASCII(line) || (line != "" && strings.TrimSpace(line) == "") {
				t.Fatalf("the line %q", line)
			}
		}
		read, err := mail.ReadMessage(bytes.NewReader(written))
		if err != nil || len(read.Header) != 10 {
			t.Fatalf("%v in:\n%s", err, written)
		}
		words := func(s string) string { return strings.Join(strings.Fields(s), " ") }
		body, _ := io.ReadAll(quotedprintable.NewReader(read.Body))
		subject, _ := new(mime.WordDecoder).DecodeHeader(read.Header.Get("Subject"))
		if words(subject) != words(strings.ReplaceAll(l.subject, "=?", "= ?")) || words(string(body)) != words(l.subject+" "+l.body) {
			t.Fatalf("read %q and %q in:\n%s", subject, body, written)
		}
		if from, err := mail.ParseAddress(read.Header.Get("From")); !strings.Contains(name, "=?") &&
			(err != nil || from.Address != l.from || words(from.Name) != words(text.Printable(l.fromName))) {
			t.Fatalf("from %v, %v in:\n%s", from, err, written)
		}
	})
}

func FuzzMailURL(f *testing.F) {
	f.Add("smtp://u:p@h:465/?from=a@b&to=c@d,e+f@g&auth=login")
	f.Add("smtps://h/?from=a&to=" + url.QueryEscape("b>\r\nDATA"))
	f.Fuzz(func(t *testing.T, address string) {
		if u, err := parseMailURL(address); err == nil && strings.ContainsAny(fmt.Sprint(u.from, u.to, u.clientHost), "\r\n<>") {
			t.Errorf("took %+v", u)
		}
	})
}

// cannedConn is a connection that returns prepared replies, and discards what is written to it.
type cannedConn struct {
	net.Conn
	replies io.Reader
}

func (c cannedConn) Read(p []byte) (int, error)  { return c.replies.Read(p) }
func (c cannedConn) Close() error                { return nil }
func (c cannedConn) Write(p []byte) (int, error) { return len(p), nil }

func FuzzSMTPReplies(f *testing.F) {
	f.Add("220 a\r\n250-a\r\n250 8BITMIME\r\n250 a\r\n250 a\r\n354 a\r\n552 a\r\n221 a\r\n" +
		"220 a\r\n250 a\r\n250 a\r\n250 a\r\n354 a\r\n250 a\r\n")
	f.Fuzz(func(t *testing.T, replies string) {
		conn, _ := net.Pipe()
		defer conn.Close()
		u := mailURL{auth: "none", from: "a@b", to: []string{"c@d"}, startTLS: true}
		server := cannedConn{conn, iotest.OneByteReader(strings.NewReader(replies))} // no session reads ahead into the next
		taken, err := sendMail(u, mailBatch(1+len(replies)%3, ""), func(l letter) error { return u.deliver(server, &tls.Config{}, l) })
		if (taken > 0) != (err == nil) || (taken > 0 && !strings.Contains(replies, "354")) {
			t.Errorf("%d taken, %v", taken, err)
		}
	})
}
