package notify

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/wneessen/go-mail/smtp"
)

const (
	maxSMTPRead = 1 << 20 // bytes from a server in one session
	quitTimeout = time.Second
)

// boundedConn returns EOF after maxSMTPRead bytes, because the SMTP client would buffer a reply of any length.
type boundedConn struct {
	net.Conn
	bounded io.Reader
}

func (c boundedConn) Read(p []byte) (int, error) { return c.bounded.Read(p) }

// deliver sends one mail in an SMTP session of its own. The caller closes conn.
//
// It does not use go-mail's mail.Client, whose errors hide the server's reply, and which would send an OAuth token
// without TLS.
func (u mailURL) deliver(conn net.Conn, config *tls.Config, l letter) error {
	config = config.Clone()
	config.ServerName = u.host
	config.InsecureSkipVerify = config.InsecureSkipVerify || u.skipVerify
	conn = boundedConn{conn, io.LimitReader(conn, maxSMTPRead)}
	if u.implicitTLS {
		conn = tls.Client(conn, config)
	}

	client, err := smtp.NewClient(conn, u.host)
	if errors.As(err, new(tls.RecordHeaderError)) {
		return errors.New("this port does not use implicit TLS: for STARTTLS, use smtp:// without the encryption option")
	} else if err != nil {
		return inStep("the connection", err)
	}
	defer func() {
		conn.SetDeadline(time.Now().Add(quitTimeout))
		client.Quit() // an error does not affect mail that the server has already accepted
	}()

	hostname, _ := os.Hostname() // on error, EHLO uses our IP address
	if err := client.Hello(u.helloName(hostname, conn.LocalAddr())); err != nil {
		return inStep("EHLO", err)
	}
	if !u.implicitTLS && u.startTLS {
		if offered, _ := client.Extension("STARTTLS"); offered {
			if err := client.StartTLS(config); err != nil {
				return inStep("STARTTLS", err)
			}
		} else if u.requireTLS {
			return errors.New("the server does not offer STARTTLS, which this destination requires: try port 587 or 465; " +
				"to send mail unencrypted, add starttls=no to the URL")
		}
	}
	if err := u.logIn(client, conn.RemoteAddr()); err != nil {
		return err
	}
	return transmit(client, l)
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

func (u mailURL) logIn(client *smtp.Client, server net.Addr) error {
	const allowUnencrypted = true // we check this below; go-mail goes by the server's name instead of its address
	_, encrypted := client.TLSConnectionState()
	_, offer := client.Extension("AUTH")
	offered := strings.Fields(strings.ToUpper(offer))

	auth := smtp.PlainAuth("", u.user, u.password, u.host, allowUnencrypted)
	switch {
	case u.auth == "none":
		return nil
	case u.auth == "crammd5": // sends no password
		auth = smtp.CRAMMD5Auth(u.user, u.password)
	case !encrypted && !ipOf(server).IsLoopback():
		return errors.New("the connection has no TLS, so the password was not sent: use a port with STARTTLS, or smtps://")
	case u.auth == "oauth2":
		auth = smtp.XOAuth2Auth(u.user, u.password)
	case u.auth == "login", u.auth == "" && slices.Contains(offered, "LOGIN") && !slices.Contains(offered, "PLAIN"):
		auth = smtp.LoginAuth(u.user, u.password, u.host, allowUnencrypted)
	}
	return inStep(stepAuth, client.Auth(auth))
}

func transmit(client *smtp.Client, l letter) error {
	client.SkipSMTPUTF8(isASCII(l.from + l.to)) // a later relay may not support it
	if err := client.Mail("<" + l.from + ">"); err != nil {
		return inStep("MAIL", err)
	}
	if err := client.Rcpt("<" + l.to + ">"); err != nil {
		return inStep(stepRcpt, err)
	}
	w, err := client.Data()
	if err != nil {
		return inStep("DATA", err)
	}
	if _, err := l.message().WriteTo(w); err != nil {
		return inStep(stepContent, err)
	}
	return inStep(stepContent, w.Close())
}
