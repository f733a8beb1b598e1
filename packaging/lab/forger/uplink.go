package forger

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"encoding/json/v2"
	"errors"
	"io"
	"net"
	"sync"

	"golang.org/x/crypto/ssh"

	"pim-ssh/pam/uplink/link"
)

// Uplink is a compromised pim-uplink, on the socket to which a host's agent connects. It contacts no real broker: its
// streams come from the embedded Broker.
type Uplink struct {
	*Broker

	mu        sync.Mutex // guards the fields below
	conns     map[net.Conn]bool
	session   net.Conn // the connection of the agent's most recent session
	identity  ed25519.PublicKey
	watches   int
	rawWriter func(io.Writer) // if set, writes raw bytes to each stream instead of the usual frames
}

// ServeUplink runs a compromised uplink on a listener until the test ends.
func (a Attacker) ServeUplink(l net.Listener) *Uplink {
	u := &Uplink{Broker: a.newBroker(), conns: map[net.Conn]bool{}}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go u.answer(conn)
		}
	}()

	a.T.Cleanup(func() {
		l.Close()
		u.WriteStreams(nil)
	})
	return u
}

// answer serves one call from the agent and closes the connection. After an OpOpen call it leaves the connection open,
// because the session that the call creates lasts only as long as that connection.
func (u *Uplink) answer(conn net.Conn) {
	var call link.Call
	if _, body, err := link.Read(conn, 1<<20); err != nil || json.Unmarshal(body, &call) != nil {
		conn.Close()
		return
	}

	u.mu.Lock()
	u.conns[conn] = true
	if key, given := call.Identity.Public().(ssh.CryptoPublicKey); given {
		u.session = conn
		u.identity = key.CryptoPublicKey().(ed25519.PublicKey)
	}
	if call.Op == link.OpWatch {
		u.watches++
	}
	rawWriter := u.rawWriter
	u.mu.Unlock()

	results := map[link.Op]string{link.OpOpen: `"s"`, link.OpSubmit: "1", link.OpClaimIdentity: "false"}
	if link.Write(conn, link.KindDone, []byte(cmp.Or(results[call.Op], "null"))) != nil || call.Op == link.OpOpen {
		return
	}
	defer conn.Close()
	if call.Op != link.OpWatch {
		return
	}

	hungUp := make(chan struct{})
	go func() {
		defer close(hungUp)
		_, _ = io.Copy(io.Discard, conn)
	}()
	if rawWriter != nil {
		rawWriter(conn)
		<-hungUp
		return
	}

	lines, end := u.openStream()
	defer end()
	for {
		select {
		case <-hungUp:
			return
		case line := <-lines:
			_ = link.Write(conn, link.KindItem, bytes.TrimSuffix(line, []byte("\n"))) // after a write error, hungUp ends the loop
		}
	}
}

// WriteStreams sets a function that writes the raw bytes of every later stream. With nil, streams carry ordinary frames
// again. It closes all connections, so that the agent reconnects.
func (u *Uplink) WriteStreams(write func(io.Writer)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.rawWriter = write
	for conn := range u.conns {
		conn.Close()
	}
	clear(u.conns)
}

// Watches returns how many streams the agent has requested so far.
func (u *Uplink) Watches() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.watches
}

// AskToSign asks the agent to sign data with the host's identity key. It returns the public key and the signature.
func (u *Uplink) AskToSign(data []byte) (identity ed25519.PublicKey, signature []byte, err error) {
	u.mu.Lock()
	session := u.session
	identity = u.identity
	u.mu.Unlock()
	if session == nil {
		return nil, nil, errors.New("the agent has opened no session")
	}
	if err := link.Write(session, link.KindAsk, data); err != nil {
		return identity, nil, err
	}
	_, signature, err = link.Read(session, ed25519.SignatureSize)
	return identity, signature, err
}
