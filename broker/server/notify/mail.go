package notify

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// shortestMailLine limits how far a mail is shortened. If the server says that a mail is too large, we retry with ever
// shorter lines, until they have at most this many bytes.
const shortestMailLine = 100

// mailer sends mail through one SMTP server. The queue tracks each mailbox separately, so a full or unknown mailbox
// causes no delays or duplicates for the others.
type mailer struct {
	address    string // the URL, which may contain personMark
	recipients int
	tls        *tls.Config
	requireTLS bool         // refuse plain text; set if a certificate is configured, as that is useless without TLS
	tokens     *tokenSource // nil unless the URL has tokenurl
}

func newMail(a Destination, address string, dir credentials) (sender, error) {
	if a.SigningKey != "" || a.Authorization != "" {
		return nil, errors.New("signing_key and authorization are only for https destinations: remove them")
	}
	m := &mailer{address: address, requireTLS: a.CA+a.ServerCert+a.ClientCert != ""}
	u, err := m.urlFor("x")
	switch {
	case err != nil:
		return nil, err
	case m.requireTLS && !u.startTLS && !u.implicitTLS:
		return nil, errors.New("ca, server_cert and client_cert require TLS: remove starttls=no from the URL")
	case a.CA != "" && u.skipVerify:
		return nil, errors.New("skiptlsverify would ignore ca: remove it from the URL")
	}

	if u.oauth.tokenURL != "" {
		m.tokens = &tokenSource{client: u.oauth}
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
	if m.tokens != nil {
		if u.password, err = m.tokens.get(ctx); err != nil {
			return 0, err
		}
	}

	taken, err := sendMail(u, batch, func(l letter) error {
		conn, err := (&net.Dialer{Timeout: u.dialTimeout}).DialContext(ctx, "tcp", u.server())
		if err != nil {
			return err
		}
		defer conn.Close()
		stop := context.AfterFunc(ctx, func() { conn.Close() })
		defer stop()
		return u.deliver(conn, m.tls, l)
	})
	if err != nil && ctx.Err() != nil {
		return 0, fmt.Errorf("timed out waiting for %s: check the port, and use smtps:// if the server expects TLS "+
			"from the start", u.server())
	}
	if reply, replied := errors.AsType[*smtpReply](err); replied && reply.step == stepAuth {
		if m.tokens != nil {
			m.tokens.discard() // the OAuth token may have been revoked
		} else if u.auth == "oauth2" {
			err = fmt.Errorf("the token in the URL may have expired (set tokenurl to renew tokens): %w", err)
		}
	}
	return taken, u.explain(err, u.to[batch[0].mailbox])
}

// sendMail sends one mail with as many of the messages as the server accepts. It truncates a single message that is too
// large.
func sendMail(u mailURL, batch []message, deliver func(letter) error) (int, error) {
	isDigest := len(batch) > 1
	sentNotice := false

	for most := longestLine; ; {
		l := letter{from: u.from, fromName: u.fromName, to: u.to[batch[0].mailbox],
			date: batch[len(batch)-1].At.Std(), deployment: batch[0].deployment}
		l.subject, l.body = plain.write(notesOf(batch), most)
		err := deliver(l)
		reply, replied := errors.AsType[*smtpReply](err)
		switch {
		case err == nil:
			return len(batch), nil
		case !replied:
			return 0, err
		case reply.refusesMailbox():
			return 0, rejectedMail{reply}
		case !reply.tooLarge() && !reply.mayRefuseContent():
			return 0, err
		case len(batch) > 1:
			batch = batch[:len(batch)/2]
		case most > shortestMailLine && reply.tooLarge():
			most /= 3
		// Give up on this mail. If it was a digest, nothing is lost yet, because the queue then retries each of its
		// messages separately.
		case sentNotice, isDigest:
			return 0, rejectedMail{reply}
		default:
			if deliver(noticeFor(l, batch[0].ID)) != nil {
				return 0, err
			}
			// The server accepted the harmless notice, which suggests that it objects to the real mail's content. But
			// the server may also have just recovered from a problem, so try the real mail once more.
			sentNotice = true
		}
	}
}

// rejectedMail is an SMTP error reply that is known to be caused by the mail's recipient or content.
type rejectedMail struct{ *smtpReply }

// noticeFor returns a short mail that only says that a notification was refused. It has no text from users or hosts, so
// it also serves as a test. If the server refuses this notice too, the original mail's content was not the problem.
func noticeFor(refused letter, id string) letter {
	refused.subject = "pim-ssh: the mail server refused notification " + id
	refused.body = "Check pim-ssh inbox and pim-ssh alerts. An operator can see the reason with pim-ssh alerts notify status."
	return refused
}

// explain adds the mailbox to an error and masks secrets in it, because a server may echo what we sent.
func (u mailURL) explain(err error, mailbox string) error {
	if _, unverified := errors.AsType[*tls.CertificateVerificationError](err); unverified || err == nil {
		return err
	}
	secrets := []string{u.password}
	if u.password != "" {
		plainLogin := "\x00" + u.user + "\x00" + u.password
		oauthLogin := "user=" + u.user + "\x01auth=Bearer " + u.password + "\x01\x01"
		for _, sent := range []string{u.password, plainLogin, oauthLogin} {
			secrets = append(secrets, base64.StdEncoding.EncodeToString([]byte(sent)))
		}
	}
	words := fmt.Sprintf("mail to %s: %s", mailbox, text.Printable(mask(secrets).Replace(err.Error())))
	if errors.As(err, new(rejectedMail)) {
		return fmt.Errorf("%w: %s", errRejected, words)
	}
	return errors.New(words)
}
