package notify

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// shortestMailLine is how far the lines of a mail are cut for a server's size limit, in bytes.
const shortestMailLine = 100

// mailer hands mail to one server. The queue keeps each mailbox's messages apart, so one that is full or unknown costs
// the others neither time nor a second copy.
type mailer struct {
	address    string // may have personMark
	recipients int
	tls        *tls.Config
	requireTLS bool // ca or client_cert is set, and would mean nothing without TLS
}

func newMail(a Address, address string, dir credentials) (sender, error) {
	if a.SigningKey != "" || a.Authorization != "" {
		return nil, errors.New("signing_key and authorization are only for https destinations: remove them")
	}
	m := &mailer{address: address, requireTLS: a.CA != "" || a.ClientCert != ""}
	u, err := m.urlFor("x")
	switch {
	case err != nil:
		return nil, err
	case m.requireTLS && !u.startTLS && !u.implicitTLS:
		return nil, errors.New("ca and client_cert require TLS: remove starttls=no from the URL")
	case a.CA != "" && u.skipVerify:
		return nil, errors.New("skiptlsverify would ignore ca: remove it from the URL")
	}
	m.recipients = len(u.to)
	m.tls, err = a.tls(dir)
	return m, err
}

func (m *mailer) mailboxes() int { return m.recipients }

func (m *mailer) urlFor(to statement.Person) (mailURL, error) {
	u, err := parseMailURL(strings.ReplaceAll(m.address, personMark, url.QueryEscape(string(to))))
	u.requireTLS = u.requireTLS || m.requireTLS
	return u, err
}

func (m *mailer) send(ctx context.Context, batch []message) (int, error) {
	u, err := m.urlFor(batch[0].to)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errRejected, err)
	}
	conn, err := (&net.Dialer{Timeout: u.dialTimeout}).DialContext(ctx, "tcp", u.server())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	taken, err := m.sendOver(conn, u, batch)
	if err != nil && ctx.Err() != nil {
		return 0, fmt.Errorf("timed out waiting for %s: check the port, and use smtps:// if the server expects TLS "+
			"from the start", u.server())
	}
	return taken, u.explain(err, u.to[batch[0].mailbox])
}

// sendOver sends one mail with as many of the messages as the server takes. If one alone is too large, it is cut.
func (m *mailer) sendOver(conn net.Conn, u mailURL, batch []message) (int, error) {
	hostname, _ := os.Hostname() // without one, the greeting has our address
	session, err := openSMTP(conn, u, m.tls, hostname)
	if err != nil {
		return 0, err
	}
	defer session.quit()
	for most := longestLine; ; {
		l := letter{from: u.from, fromName: u.fromName, to: u.to[batch[0].mailbox],
			date: batch[len(batch)-1].At.Std(), deployment: batch[0].deployment}
		l.subject, l.body = plain.write(notesOf(batch), most)
		err := session.send(l)
		reply, replied := errors.AsType[*smtpReply](err)
		switch {
		case err == nil:
			return len(batch), nil
		case replied && len(batch) > 1 && (reply.tooLarge() || reply.refusesContent()):
			batch = batch[:len(batch)/2]
		case replied && most > shortestMailLine && reply.tooLarge():
			most /= 3
		default:
			return 0, err
		}
		if err := session.client.Reset(); err != nil {
			return 0, inStep("RSET", err)
		}
	}
}

// explain returns an error that names the mailbox and has no secret. A server may repeat what we sent.
func (u mailURL) explain(err error, mailbox string) error {
	if _, unverified := errors.AsType[*tls.CertificateVerificationError](err); unverified || err == nil {
		return err
	}
	secrets := []string{u.password}
	if u.password != "" {
		for _, sent := range []string{u.password, u.plainResponse(), u.oauthResponse()} {
			secrets = append(secrets, base64.StdEncoding.EncodeToString([]byte(sent)))
		}
	}
	words := fmt.Sprintf("mail to %s: %s", mailbox, text.Printable(mask(secrets).Replace(err.Error())))
	if reply, replied := errors.AsType[*smtpReply](err); replied &&
		(reply.refusesMailbox() || reply.refusesContent() || reply.tooLarge()) {
		return fmt.Errorf("%w: %s", errRejected, words)
	}
	return errors.New(words)
}
