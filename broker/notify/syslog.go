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

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/policy"
)

const syslogScheme = "syslog+tls://"

// syslog sends messages of RFC 5424 in the frames of RFC 5425. Syslog has no acknowledgement. So each batch has its own
// connection, and counts as delivered when the receiver answers its end by closing too.
type syslog struct {
	address, hostname string
	dialer            tls.Dialer
	format            format
}

func newSyslog(e Endpoint, address string, dir credentials, f format) (*syslog, error) {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Hostname() == "" {
		return nil, errors.New("the URL is malformed: want " + syslogScheme + "HOST:PORT")
	}
	config, err := e.tls(dir)
	hostname, _ := os.Hostname()
	return &syslog{net.JoinHostPort(parsed.Hostname(), cmp.Or(parsed.Port(), "6514")), cmp.Or(hostname, "-"),
		tls.Dialer{Config: config}, f}, err
}

const authpriv = 10

var syslogSeverities = map[policy.Severity]int{policy.Critical: 2, policy.Warning: 4, policy.Info: 6}

func (s *syslog) send(ctx context.Context, batch []message) error {
	var frames bytes.Buffer
	for _, m := range batch {
		text, err := json.Marshal(s.format(m.Event), json.Deterministic(true))
		if err != nil {
			return err
		}
		line := fmt.Sprintf("<%d>1 %s %s pim-ssh - %s - %s", 8*authpriv+syslogSeverities[m.Severity], m.At, s.hostname,
			m.Kind, text)
		fmt.Fprintf(&frames, "%d %s", len(line), line)
	}
	conn, err := s.dialer.DialContext(ctx, "tcp", s.address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := frames.WriteTo(conn); err != nil {
		return err
	}
	if err := conn.(*tls.Conn).CloseWrite(); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}
