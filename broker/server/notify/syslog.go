package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
)

const (
	syslogScheme = "syslog+tls://"
	usualMaxLine = 8000 // bytes; rsyslog cuts a message at 8096 unless it is told otherwise
	leastMaxLine = 2048 // RFC 5425 requires every receiver to accept this many bytes

	connectTimeout   = 20 * time.Second // including the TLS handshake
	usualRefusalWait = 200 * time.Millisecond
)

// syslog sends RFC 5424 messages with RFC 5425 framing. Syslog has no acknowledgements, so each batch uses its own
// connection, and counts as delivered when the receiver closes its side after we have closed ours.
type syslog struct {
	address, hostname string
	dialer            tls.Dialer
	format            format
	maxLine           int
	refusalWait       time.Duration // how long to wait for the receiver to refuse the connection
	// wasReset is set if the last connection ended with a TCP reset. A reset normally means that the batch must be sent
	// again. But a second reset in a row counts as success, because a receiver that always resets would otherwise get
	// the same batch for ever.
	wasReset atomic.Bool
}

func newSyslog(e SIEMExport, address string, dir credentials, f format) (*syslog, error) {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Hostname() == "" {
		return nil, errors.New("the URL is malformed: expected " + syslogScheme + "HOST:PORT")
	}
	maxLine := cmp.Or(e.MaxLine, usualMaxLine)
	if maxLine < leastMaxLine {
		return nil, fmt.Errorf("max_line %d is too small: the minimum is %d bytes", maxLine, leastMaxLine)
	}
	config, err := e.tls(dir)
	hostname, _ := os.Hostname()
	return &syslog{address: net.JoinHostPort(parsed.Hostname(), cmp.Or(parsed.Port(), "6514")), hostname: cmp.Or(hostname, "-"),
		dialer: tls.Dialer{NetDialer: &net.Dialer{Timeout: connectTimeout}, Config: config}, format: f, maxLine: maxLine,
		refusalWait: usualRefusalWait}, err
}

const authpriv = 10

var syslogSeverities = map[policy.Severity]int{policy.Critical: 2, policy.Warning: 4, policy.Info: 6}

func (s *syslog) send(ctx context.Context, batch []message) (int, error) {
	frames, unfit := encodeSome(batch, s.frames)
	if len(frames) == 0 {
		return 0, unfit
	}
	if err := s.write(ctx, bytes.Join(frames, nil)); err != nil {
		return 0, err
	}
	return len(frames), nil
}

// frames encodes a row as syslog frames. A long row needs several.
func (s *syslog) frames(m message) ([]byte, error) {
	lines, err := fit(m.Event, s.maxLine, s.line)
	if err != nil {
		// A row that is too long is normally dropped. But if it would fit the default line length, the max_line setting
		// is too low. Return a retryable error in that case, so that the row stays queued until the setting is fixed.
		if _, err := fit(m.Event, usualMaxLine, s.line); err == nil {
			return nil, fmt.Errorf("row %s does not fit into %d bytes: increase max_line", m.ID, s.maxLine)
		}
	}
	var frames []byte
	for _, line := range lines {
		frames = fmt.Appendf(frames, "%d %s", len(line), line)
	}
	return frames, err
}

func (s *syslog) line(row summary.Event) ([]byte, error) {
	text, err := marshal(s.format(row))
	return fmt.Appendf(nil, "<%d>1 %s %s pim-ssh - %s - %s\n", 8*authpriv+syslogSeverities[row.Severity],
		stamp(row, longestLate), s.hostname, row.Kind, text), err
}

func (s *syslog) write(ctx context.Context, frames []byte) error {
	began := time.Now()
	dialed, err := s.dialer.DialContext(ctx, "tcp", s.address)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.As(err, new(tls.RecordHeaderError)) {
		return fmt.Errorf("no TLS connection to %s (%w): check that this port uses TLS and is reachable", s.address, err)
	} else if err != nil {
		return err
	}
	conn := dialed.(*tls.Conn)
	handshake := time.Since(began)
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	if _, err := conn.Write(frames); err != nil {
		return err
	}
	if err := awaitRefusal(conn, s.refusalWait+min(handshake, time.Second)); err != nil {
		return err
	}

	if err := conn.CloseWrite(); err != nil {
		return err
	}
	// The call above ended only our side of the TLS session, so now end our side of the TCP connection too. We need the
	// receiver to close its side, but TLS 1.3 does not require that. Servers built on Netty close only when they see
	// the end of the TCP stream.
	_ = conn.NetConn().(*net.TCPConn).CloseWrite() // fails after a reset, which the reads below detect
	if _, err := io.Copy(io.Discard, conn); err != nil {
		return fmt.Errorf("the receiver did not confirm the batch by closing the connection: %w", cmp.Or(ctx.Err(), err))
	}
	if isReset := endsInReset(conn.NetConn()); !s.wasReset.Swap(isReset) && isReset {
		return errors.New("the receiver closed the connection before it had read everything")
	}
	return nil
}

// awaitRefusal waits briefly, and returns an error if the receiver closes the connection. That is how rsyslog refuses a
// client, and what a TLS proxy does while its backend is down. It must run before we close our side, because after
// that, a close by the receiver means that the batch was delivered.
func awaitRefusal(conn net.Conn, wait time.Duration) error {
	_ = conn.SetReadDeadline(time.Now().Add(wait)) // if this fails, the read below fails too
	_, err := io.Copy(io.Discard, conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return conn.SetReadDeadline(time.Time{})
	}
	return fmt.Errorf("the receiver closed the connection early (%w): check its log, and that it permits client_cert",
		cmp.Or(err, io.EOF))
}

// resetWait is how long to wait for the receiver to close the TCP connection after it has ended the TLS session.
const resetWait = time.Second

// endsInReset reports whether the connection ends with a TCP reset, which means that the receiver left data unread. TLS
// alone does not show this: rsyslog closes TLS cleanly when it shuts down, even with unread data.
func endsInReset(conn net.Conn) bool {
	_ = conn.SetReadDeadline(time.Now().Add(resetWait))
	_, err := io.Copy(io.Discard, conn)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}
