package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/go-json-experiment/json"
	"golang.org/x/sys/unix"

	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// KeyFetcher is where systemd starts pim-keyfetch for each connection. Root believes its answer, and no other word
// about a provider's keys.
type KeyFetcher struct {
	Socket string
}

// ErrKeyFetcherDown is wrapped by each error whose cause is pim-keyfetch itself.
var ErrKeyFetcherDown = errors.New("pim-keyfetch is not working")

// maxKeys is the largest answer of pim-keyfetch in bytes.
const maxKeys = 256 << 10

// Fetch has a provider's keys fetched through a pipe. Root sends one byte with the pipe's descriptor, and a KindCall
// with their source. The answer is KindDone with the keys, or KindFailed with a sentence.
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
	defer context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Now()) })()
	var unsent error
	err = raw.Control(func(fd uintptr) {
		_, _, unsent = socket.(*net.UnixConn).WriteMsgUnix([]byte{0}, unix.UnixRights(int(fd)), nil)
	})
	if err = errors.Join(err, unsent); err == nil {
		err = Write(socket, KindCall, question)
	}
	if err != nil {
		return 0, nil, err
	}
	return Read(socket, maxKeys)
}
