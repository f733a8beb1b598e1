package protocol

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/recording"
)

// linkState is the state of a Sender's connection to the agent.
type linkState int

const (
	linkNew      linkState = iota // the first connection has no answer yet
	linkAccepted                  // the agent takes events
	linkBroken                    // the last connection failed or ended
	linkStopped                   // the agent refused or stopped the recording
)

// keepConnected connects to the agent again and again, until the recording is closed or has failed.
func (s *Sender) keepConnected() {
	for {
		state := linkBroken
		pause := 200 * time.Millisecond
		stop := s.converse()

		s.mu.Lock()
		if stop != nil {
			state = linkStopped
			pause = 5 * time.Second
			if s.options.Required {
				s.fail(stop)
			}
		}
		s.link = state
		s.conn = nil
		s.sent = s.acked
		s.watch(false)
		s.changed.Broadcast()
		over := s.await(pause, func() bool { return s.closed || s.err != nil })
		s.mu.Unlock()
		if over {
			return
		}
	}
}

// converse serves one connection. It returns the agent's reason if the agent stopped the recording, and otherwise nil.
func (s *Sender) converse() (stop error) {
	conn, err := dial(s.options.Socket)
	if err != nil {
		return nil
	}
	defer conn.Close()
	_, _ = conn.Write(s.hello()) // even if this fails, the agent's reason for closing may be readable

	for isWriting := s.writeAhead(conn); ; {
		switch e, err := recording.ReadEvent(conn); {
		case err != nil:
			return nil
		case e.Kind == kindStop:
			return errors.New(string(e.Data))
		case e.Kind == kindHave && len(e.Data) == 8:
			s.acknowledge(conn, binary.BigEndian.Uint64(e.Data))
			if !isWriting {
				isWriting = true
				go s.write(conn)
			}
		}
	}
}

// writeAhead starts sending events without waiting for the agent's answer to Hello, and reports whether it did. This is
// possible only on the first connection, when we know that the agent has no events yet. It lets a short command and its
// recorder exit while the agent is busy, because the events wait in the socket.
func (s *Sender) writeAhead(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link != linkNew {
		return false
	}
	s.conn = conn
	go s.write(conn)
	return true
}

// dial connects to the agent's socket. Unlike net.Dial, it blocks instead of failing if the backlog is full, which any
// account can cause.
func dial(path string) (net.Conn, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	socket := os.NewFile(uintptr(fd), path)
	defer socket.Close()

	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Connect(fd, &unix.SockaddrUnix{Name: path})
	}
	if err != nil {
		return nil, err
	}
	return net.FileConn(socket)
}

func (s *Sender) hello() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, _ := json.Marshal(Hello{version, s.id, s.options.Sudo, time.Since(s.began).Milliseconds(), s.options.Begin,
		s.acked}, jsontext.AllowInvalidUTF8(true)) // with this option, encoding strings and numbers cannot fail
	return recording.Event{Kind: kindHello, Data: data}.Append(nil)
}

func (s *Sender) acknowledge(conn net.Conn, have uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	done := min(max(have, s.acked), s.total()) - s.acked
	for _, e := range s.queue[:done] {
		s.queueSize -= len(e) + queueExtra
	}
	clear(s.queue[:done])
	s.queue = s.queue[done:]
	s.acked += done

	s.link = linkAccepted
	s.conn = conn
	s.sent = max(s.sent, s.acked)
	s.watch(done > 0)
	s.changed.Broadcast()
}

// write sends events for as long as conn is the current connection. After an error it leaves the connection open,
// because the reading goroutine may still receive the agent's reason for stopping.
func (s *Sender) write(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.conn == conn && !s.closed {
		if s.sent == s.total() {
			s.changed.Wait()
			continue
		}

		batch := net.Buffers(slices.Clone(s.queue[s.sent-s.acked:]))
		upTo := s.total()
		s.mu.Unlock()
		_, err := batch.WriteTo(conn)
		s.mu.Lock()
		if err != nil || s.conn != conn {
			return
		}
		s.sent = max(s.sent, upTo)
		s.changed.Broadcast()
	}
}
