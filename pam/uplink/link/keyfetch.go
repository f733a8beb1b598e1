package link

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// KeyFetcher calls pim-keyfetch, which systemd starts for each connection to Socket. Apart from the signed policy, its
// answer is the only source of an identity provider's keys that the agent trusts.
type KeyFetcher struct {
	Socket string
}

// ErrKeyFetcherDown is wrapped by each error whose cause is pim-keyfetch itself.
var ErrKeyFetcherDown = errors.New("pim-keyfetch is not working")

// maxKeys is the largest answer of pim-keyfetch in bytes.
const maxKeys = 256 << 10

// Fetch asks pim-keyfetch to download an identity provider's keys over pipe, the tunnel from Client.KeyPipe.
//
// It first passes the tunnel's file descriptor, attached to a single byte. It then sends a KindCall message that says
// where to get the keys. pim-keyfetch answers KindDone with the keys, or KindFailed with an error message.
func (f KeyFetcher) Fetch(ctx context.Context, from policy.KeySource, pipe *net.UnixConn) ([]idtoken.Key, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	kind, body, err := f.call(ctx, from, pipe)
	if err == nil && kind == KindFailed {
		return nil, errors.New(printable(string(body)))
	}
	var keys []idtoken.Key
	if err == nil {
		err = statement.DecodeStrict(body, &keys)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s", ErrKeyFetcherDown, printable(err.Error()))
	}
	return keys, nil
}

func (f KeyFetcher) call(ctx context.Context, from policy.KeySource, pipe *net.UnixConn) (Kind, []byte, error) {
	question, err := json.Marshal(from)
	if err != nil {
		return 0, nil, err
	}
	raw, err := pipe.SyscallConn()
	if err != nil {
		return 0, nil, err
	}

	socket, err := new(net.Dialer).DialContext(ctx, "unix", f.Socket)
	if err != nil {
		return 0, nil, err
	}
	defer socket.Close()
	stop := context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Now()) })
	defer stop()

	var sendErr error
	err = raw.Control(func(fd uintptr) {
		_, _, sendErr = socket.(*net.UnixConn).WriteMsgUnix([]byte{0}, unix.UnixRights(int(fd)), nil)
	})
	err = errors.Join(err, sendErr)
	if err == nil {
		err = Write(socket, KindCall, question)
	}
	if err != nil {
		return 0, nil, err
	}
	return Read(socket, maxKeys)
}
