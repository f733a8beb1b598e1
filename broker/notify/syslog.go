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

	"pim-ssh/broker/policy"
	"pim-ssh/broker/summary"
)

const (
	syslogScheme = "syslog+tls://"
	usualMaxLine = 8000 // bytes; rsyslog cuts a message at 8096 unless it is told otherwise
	leastMaxLine = 2048 // RFC 5425 has every receiver take so many
)

// syslog sends messages of RFC 5424 in the frames of RFC 5425. Syslog has no acknowledgement. So each batch has its own
// connection, and counts as delivered when the receiver answers its end by closing too.
type syslog struct {
	address, hostname string
	dialer            tls.Dialer
	format            format
	maxLine           int
}

func newSyslog(e Feed, address string, dir credentials, f format) (*syslog, error) {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Hostname() == "" {
		return nil, errors.New("the URL is malformed: want " + syslogScheme + "HOST:PORT")
	}
	maxLine := cmp.Or(e.MaxLine, usualMaxLine)
	if maxLine < leastMaxLine {
		return nil, fmt.Errorf("max_line %d: want %d bytes or more", maxLine, leastMaxLine)
	}
	config, err := e.tls(dir)
	hostname, _ := os.Hostname()
	return &syslog{net.JoinHostPort(parsed.Hostname(), cmp.Or(parsed.Port(), "6514")), cmp.Or(hostname, "-"),
		tls.Dialer{Config: config}, f, maxLine}, err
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

// frames returns a frame for each part of a row.
func (s *syslog) frames(m message) ([]byte, error) {
	lines, err := fit(m.Event, s.maxLine, s.line)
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
	conn, err := s.dialer.DialContext(ctx, "tcp", s.address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write(frames); err != nil {
		return err
	}
	if err := conn.(*tls.Conn).CloseWrite(); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}
