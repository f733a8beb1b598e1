package notify

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/smtp"
	"net/textproto"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	maxSMTPRead = 1 << 20 // bytes from a server in one session
	quitTimeout = time.Second
)

// Names of the steps in an SMTP session. The step at which an error occurs helps to tell whether the login, the
// recipient or the mail itself is at fault.
const (
	stepAuth    = "AUTH"
	stepMail    = "MAIL"
	stepRcpt    = "RCPT"
	stepContent = "the mail's text"
)

// smtpSession is a connection that is ready for mail.
type smtpSession struct {
	conn   net.Conn
	client *smtp.Client
}

// boundedConn returns EOF after maxSMTPRead bytes, because net/smtp would buffer a reply of any length.
type boundedConn struct {
	net.Conn
	bounded io.Reader
}

func (c boundedConn) Read(p []byte) (int, error) { return c.bounded.Read(p) }

// openSMTP greets the server, starts TLS and logs in. The caller closes conn.
func openSMTP(conn net.Conn, u mailURL, config *tls.Config, hostname string) (*smtpSession, error) {
	config = config.Clone()
	config.ServerName = u.host
	config.InsecureSkipVerify = config.InsecureSkipVerify || u.skipVerify
	conn = boundedConn{conn, io.LimitReader(conn, maxSMTPRead)}
	if u.implicitTLS {
		conn = tls.Client(conn, config)
	}

	client, err := smtp.NewClient(conn, u.host)
	if errors.As(err, new(tls.RecordHeaderError)) {
		return nil, errors.New("this port does not use implicit TLS: for STARTTLS, use smtp:// without the encryption option")
	} else if err != nil {
		return nil, inStep("the connection", err)
	}
	if err := client.Hello(u.helloName(hostname, conn.LocalAddr())); err != nil {
		return nil, inStep("EHLO", err)
	}

	if !u.implicitTLS && u.startTLS {
		if offered, _ := client.Extension("STARTTLS"); offered {
			if err := client.StartTLS(config); err != nil {
				return nil, inStep("STARTTLS", err)
			}
		} else if u.requireTLS {
			return nil, errors.New("the server does not offer STARTTLS, which this destination requires: try port 587 or 465; " +
				"to send mail unencrypted, add starttls=no to the URL")
		}
	}

	s := &smtpSession{conn, client}
	return s, s.logIn(u)
}

func ipOf(a net.Addr) netip.Addr {
	parsed, _ := netip.ParseAddrPort(a.String())
	return parsed.Addr().Unmap().WithZone("")
}

// helloName returns the name for EHLO: this machine's fully qualified name, or else its IP address, as RFC 5321
// requires. Strict servers reject anything else.
func (u mailURL) helloName(hostname string, local net.Addr) string {
	isFull := strings.Contains(hostname, ".") && !strings.HasPrefix(hostname, "localhost.")
	switch ip := ipOf(local); {
	case u.clientHost != "" && u.clientHost != "auto":
		return u.clientHost
	case helloName.MatchString(hostname) && (isFull || u.clientHost == "auto"):
		return hostname
	case ip.Is6():
		return "[IPv6:" + ip.String() + "]"
	default:
		return "[" + ip.String() + "]"
	}
}

func (s *smtpSession) logIn(u mailURL) error {
	_, encrypted := s.client.TLSConnectionState()
	_, offer := s.client.Extension("AUTH")
	offered := strings.Fields(strings.ToUpper(offer))

	var auth smtp.Auth
	switch {
	case u.auth == "none":
		return nil
	case u.auth == "crammd5": // sends no password
		auth = smtp.CRAMMD5Auth(u.user, u.password)
	case !encrypted && !ipOf(s.conn.RemoteAddr()).IsLoopback():
		return errors.New("the connection has no TLS, so the password was not sent: use a port with STARTTLS, or smtps://")
	case u.auth == "oauth2":
		// The server sends a challenge only on failure, and expects an empty reply.
		auth = &mechanism{"XOAUTH2", []byte(u.oauthResponse()), []string{""}}
	case u.auth == "login", u.auth == "" && slices.Contains(offered, "LOGIN") && !slices.Contains(offered, "PLAIN"):
		auth = &mechanism{"LOGIN", nil, []string{u.user, u.password}}
	default:
		auth = &mechanism{"PLAIN", []byte(u.plainResponse()), nil}
	}
	return inStep(stepAuth, s.client.Auth(auth))
}

func (u mailURL) plainResponse() string { return "\x00" + u.user + "\x00" + u.password }
func (u mailURL) oauthResponse() string {
	return "user=" + u.user + "\x01auth=Bearer " + u.password + "\x01\x01"
}

// mechanism is a SASL mechanism whose responses do not depend on the server's challenges.
type mechanism struct {
	name    string
	initial []byte
	answers []string
}

func (m *mechanism) Start(*smtp.ServerInfo) (string, []byte, error) { return m.name, m.initial, nil }

func (m *mechanism) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	} else if len(m.answers) == 0 {
		return nil, fmt.Errorf("the server sent more challenges than %s authentication supports: set auth in the URL", m.name)
	}
	answer := m.answers[0]
	m.answers = m.answers[1:]
	return []byte(answer), nil
}

func (s *smtpSession) send(l letter) error {
	eightBit, _ := s.client.Extension("8BITMIME")
	content := l.bytes(eightBit)

	// Build the command by hand. Client.Mail declares no size, and requests SMTPUTF8 unnecessarily, which a later relay
	// may not support.
	command := "MAIL FROM:<" + l.from + ">"
	if offered, value := s.client.Extension("SIZE"); offered {
		if limit, _ := strconv.Atoi(value); limit > 0 && len(content) > limit {
			return &smtpReply{stepMail, 552, fmt.Sprintf("5.3.4 its SIZE is %d bytes, and the mail has %d", limit, len(content))}
		}
		command += " SIZE=" + strconv.Itoa(len(content))
	}
	if eightBit && !isASCII(string(content)) {
		command += " BODY=8BITMIME"
	}
	if offered, _ := s.client.Extension("SMTPUTF8"); offered && !isASCII(l.from+l.to) {
		command += " SMTPUTF8"
	}

	if err := s.client.Text.PrintfLine("%s", command); err != nil {
		return inStep(stepMail, err)
	}
	if _, _, err := s.client.Text.ReadResponse(250); err != nil {
		return inStep(stepMail, err)
	}
	if err := s.client.Rcpt(l.to); err != nil {
		return inStep(stepRcpt, err)
	}

	w, err := s.client.Data()
	if err != nil {
		return inStep("DATA", err)
	}
	if _, err := w.Write(content); err != nil {
		return inStep(stepContent, err)
	}
	return inStep(stepContent, w.Close())
}

// smtpClient sends several mails over one session. It reconnects if the server hangs up, as some do after a refusal.
type smtpClient struct {
	dial    func() (net.Conn, error) // whoever creates the smtpClient must close the connections that this returns
	url     mailURL
	tls     *tls.Config
	session *smtpSession // nil before the first mail
}

func (c *smtpClient) send(l letter) error {
	if c.session == nil || c.session.client.Reset() != nil {
		conn, err := c.dial()
		if err != nil {
			return err
		}
		hostname, _ := os.Hostname() // on error, EHLO uses our IP address
		if c.session, err = openSMTP(conn, c.url, c.tls, hostname); err != nil {
			return err
		}
	}
	return c.session.send(l)
}

// quit ends the session. It ignores errors, because they do not affect mail that the server has already accepted.
func (c *smtpClient) quit() {
	if c.session != nil {
		c.session.conn.SetDeadline(time.Now().Add(quitTimeout))
		c.session.client.Quit()
	}
}

// smtpReply is an error reply from an SMTP server.
type smtpReply struct {
	step string
	code int
	text string // may begin with an RFC 3463 enhanced status code
}

func inStep(step string, err error) error {
	if reply, is := errors.AsType[*textproto.Error](err); is {
		return &smtpReply{step, reply.Code, reply.Msg}
	} else if errors.Is(err, io.EOF) {
		return fmt.Errorf("the server closed the connection in response to %s", step)
	} else if err != nil {
		return fmt.Errorf("%s: %w", step, err)
	}
	return nil
}

func (r *smtpReply) Error() string {
	return fmt.Sprintf("the server answered %s with %d %s", r.step, r.code, r.text)
}

var enhancedStatus = regexp.MustCompile(`^\d\.\d+\.\d+`)

func (r *smtpReply) hasStatus(statuses ...string) bool {
	return slices.Contains(statuses, enhancedStatus.FindString(r.text))
}

// overQuota reports that the mailbox is full, or that the sender has sent too much.
func (r *smtpReply) overQuota() bool {
	return r.hasStatus("5.2.2") || strings.Contains(strings.ToLower(r.text), "quota")
}

func (r *smtpReply) tooLarge() bool {
	return (r.code/100 == 5 && r.hasStatus("5.3.4", "5.2.3")) || (r.code == 552 && r.step != stepRcpt && !r.overQuota())
}

// mayRefuseContent reports whether the mail's content may be why the server refused it, because a permanent error came
// after the text was sent. This is not certain: servers often reply the same way if the sender is blocked or may not
// use the From address.
func (r *smtpReply) mayRefuseContent() bool {
	return r.step == stepContent && r.code/100 == 5 && !r.overQuota()
}

// unknownUser matches SMTP error texts that say that the recipient does not exist. It is needed for servers such as
// Exim, which send no enhanced status code like 5.1.1.
var unknownUser = regexp.MustCompile(`(?i)^(unknown user|user unknown|no such (user|mailbox)( here)?)\.?$`)

// refusesMailbox reports that the recipient is unknown, malformed or has moved. The code 550 alone does not say so:
// servers also use it to refuse the sender or relaying, which an administrator can fix.
func (r *smtpReply) refusesMailbox() bool {
	return r.step == stepRcpt && r.code/100 == 5 &&
		(r.hasStatus("5.1.1", "5.1.3", "5.1.6", "5.1.10") || unknownUser.MatchString(r.text))
}
