package link

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Kind is the first byte of a message. Four bytes of length follow, big-endian, and then the body.
type Kind byte

// What the agent sends.
const (
	KindCall  Kind = 'C' // a Call; it begins each connection
	KindReply Kind = 'R' // the answer to KindAsk
)

// What the uplink sends.
const (
	KindDone   Kind = 'D' // the call succeeded; the Op says what the body is
	KindFailed Kind = 'F' // a Failure; it ends the connection
	KindItem   Kind = 'I' // one of several results
	KindAsk    Kind = 'A' // asks the agent to sign a TLS handshake (during OpOpen), or for its metrics (during OpMetrics)
)

// Write sends one message.
func Write(w io.Writer, kind Kind, body []byte) error {
	message := binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(len(body)))
	_, err := w.Write(append(message, body...))
	return err
}

// Read reads one message with a body of at most limit bytes. It takes memory only for bytes that have arrived.
func Read(r io.Reader, limit int) (Kind, []byte, error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	length := int64(binary.BigEndian.Uint32(head[1:]))
	if length > int64(limit) {
		return 0, nil, fmt.Errorf("a message of %d bytes is too large: the limit is %d", length, limit)
	}
	body, err := io.ReadAll(io.LimitReader(r, length))
	if err == nil && int64(len(body)) < length {
		err = io.ErrUnexpectedEOF
	}
	return Kind(head[0]), body, err
}
