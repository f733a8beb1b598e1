package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sync/errgroup"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/server"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// Limits of a broker that waits for its first policy.
const (
	invitationEvery    = 100 * time.Millisecond // how often to check whether the policy has arrived
	setupHeaderTimeout = 10 * time.Second
	setupTimeout       = 2 * time.Minute
	// maxSetupHeader limits the size of HTTP headers. It must allow for ordinary API requests, which carry large signed
	// messages in their headers. Clients and hosts that already know this broker may send such requests during setup.
	maxSetupHeader = 64 << 10
	maxHandover    = 512 << 20 // size limit of the uploaded policy, read only from authenticated callers
)

// waitingBroker serves api.SetupPath until a caller with the broker's join code sends it a policy.
type waitingBroker struct {
	config config
	log    *slog.Logger

	mu       sync.Mutex // held while accepting a policy, so that only one upload succeeds
	accepted *api.Setup // the response to the successful upload; nil until then
}

// waitForPolicy returns when the broker has its first policy, or ctx has ended. It calls ready as soon as it is
// listening.
func waitForPolicy(ctx context.Context, c config, ready func() error) error {
	syscall.Umask(0o077)
	// If the broker's data exists, an earlier run stored the policy but was stopped before it could invalidate the join
	// code. Finish that step.
	if _, err := storage.ReadID(c.Dir); err == nil {
		return endInvitation(c.Dir)
	}

	held, err := readSecrets(c)
	if err != nil {
		return err
	}
	listener, err := listenAt(ctx, c.Listen)
	if ctx.Err() != nil { // a stop is not a failure
		return nil
	}
	if err != nil {
		return err
	}
	defer listener.Close()

	w := &waitingBroker{config: c, log: program.NewLog()}
	front := server.NewListener(listener, api.ServerTLS(held.certificate, func() []statement.Key { return nil }), w.log)
	web := &http.Server{Handler: w, ReadHeaderTimeout: setupHeaderTimeout, ReadTimeout: setupTimeout, WriteTimeout: setupTimeout,
		MaxHeaderBytes: maxSetupHeader, ErrorLog: slog.NewLogLogger(w.log.Handler(), slog.LevelDebug)}
	web.SetKeepAlivesEnabled(false)

	listening, stopListening := context.WithCancel(ctx)
	parts, listening := errgroup.WithContext(listening)
	parts.Go(func() error { return front.Run(listening) })
	go web.Serve(front.HTTP()) // runs until web.Close; front.Run reports listener errors
	w.log.Info("waiting for its first policy", "broker", c.Name, "address", listener.Addr(),
		"hint", "run the command that pim-brokerd setup printed")
	_, _ = daemon.SdNotify(false, "STATUS=waiting for pim-ssh init, or pim-ssh cluster add") // only informational

	err = ready()
	for err == nil && isInvited(c.Dir) && backoff.Sleep(listening, invitationEvery) {
	}

	w.mu.Lock() // wait until any policy upload in progress has been answered
	defer w.mu.Unlock()
	stopListening()
	defer web.Close()
	return errors.Join(err, parts.Wait())
}

// ServeHTTP serves api.SetupPath. It answers every other route as unavailable, so that callers try the next broker.
func (w *waitingBroker) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == api.SetupPath && r.Method == http.MethodGet:
		w.mu.Lock()
		defer w.mu.Unlock()
		own, _, err := w.describe()
		w.answer(out, own, err)
	case r.URL.Path == api.SetupPath && r.Method == http.MethodPost:
		w.handOver(out, r)
	default:
		w.answer(out, api.Setup{}, broker.Refusef(broker.Unavailable, "finish pim-ssh init, or pim-ssh cluster add",
			"this broker is waiting for its first policy"))
	}
}

// answer writes the broker's setup state, or err if it is set, as JSON and flushes the response.
func (w *waitingBroker) answer(out http.ResponseWriter, own api.Setup, err error) {
	status := http.StatusOK
	answer := any(own)
	if err != nil {
		status, answer = api.ProblemOf(err)
	}
	if err != nil && broker.KindOf(err) == "" {
		w.log.Error("cannot answer a request to set up this broker", "error", err)
	}

	body, _ := json.Marshal(answer) // these structs always encode
	out.Header().Set("Content-Type", "application/json")
	out.Header().Set("Content-Length", fmt.Sprint(len(body)))
	out.WriteHeader(status)
	_, _ = out.Write(body) // if this fails, the caller retries
	_ = http.NewResponseController(out).Flush()
}

// describe reads the broker's state from its files, which pim-brokerd setup may have changed since the last request.
func (w *waitingBroker) describe() (api.Setup, invitation, error) {
	if w.accepted != nil {
		return *w.accepted, invitation{}, nil
	}
	invited, errInvited := readInvitation(w.config.Dir)
	name, errName := readName(w.config.Dir)
	listed, errKeys := readPublicKeys(w.config)
	return api.Setup{Name: name, Identity: listed.Identity, CA: listed.CA, Log: listed.Log, Seal: listed.Seal,
			Verifier: invited.Verifier, Now: clock()},
		invited, errors.Join(errInvited, errName, errKeys)
}

// admit returns an error unless the caller has the broker's current join code.
func (w *waitingBroker) admit(r *http.Request) (api.Setup, error) {
	const hint = "get a new join code from pim-brokerd setup"
	own, invited, err := w.describe()
	switch {
	case err != nil:
		return own, err
	case w.accepted != nil:
		return own, broker.Refusef(broker.Conflict, "run this command again", "this join code has just been used")
	case invite.Verifier(r.Header.Get(api.HeaderPassword)) != invited.Verifier:
		return own, broker.Refusef(broker.Denied, hint, "this is not the join code that the broker printed last")
	case clock() >= invited.Expires:
		return own, broker.Refusef(broker.Denied, hint, "the join code expired at %s, by the broker's clock", invited.Expires)
	}
	return own, nil
}

// handOver handles the upload of the first policy. It releases w.mu while it reads the body, so that a slow caller
// cannot block others. The join code may be used or replaced in that time, so it is checked again afterwards.
func (w *waitingBroker) handOver(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	own, err := w.admit(r)
	w.mu.Unlock()

	var handover api.Handover
	if err == nil {
		handover, err = readHandover(r.Body)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		own, err = w.admit(r)
	}
	if err == nil {
		own, err = w.accept(own, handover)
	}
	if err == nil {
		w.log.Info("accepted its first policy", "broker", own.Name, "from", r.RemoteAddr)
	}
	w.answer(out, own, err)
}

func readHandover(body io.Reader) (handover api.Handover, err error) {
	data, err := io.ReadAll(io.LimitReader(body, maxHandover))
	if err == nil {
		err = statement.DecodeStrict(data, &handover)
	}
	if err != nil {
		return handover, broker.Refusef(broker.Invalid, "run the command again", "the broker cannot read the policy: %w", err)
	}
	return handover, nil
}

// accept verifies the uploaded policy and creates the broker's data from it, as pim-brokerd bootstrap or pim-brokerd
// join would. If accept fails, the join code stays valid.
func (w *waitingBroker) accept(own api.Setup, handover api.Handover) (api.Setup, error) {
	chain, err := policy.Verify(handover.Policies)
	if err == nil {
		err = setAsideUnfinished(w.config.Dir)
	}
	switch {
	case err != nil:
	case handover.Join:
		own.Disk, err = join(w.config, own.Name, handover.Policies, chain)
	// Do not start a new deployment on top of an old audit log. The broker would refuse to sign the new log, because it
	// contradicts the old one.
	case hasPublished(w.config.Dir):
		return own, broker.Refusef(broker.Invalid, "restore that deployment from a backup; or stop the broker, move "+w.config.Dir+
			" away, and run pim-brokerd setup again", "broker %s still has the audit log of an earlier deployment", own.Name)
	default:
		err = bootstrap(w.config, handover.Policies, chain)
	}
	if err != nil {
		return own, broker.Refusef(broker.Invalid, "fix that, and run the command again", "broker %s did not accept the policy: %w", own.Name, err)
	}

	own.Verifier = statement.Hash{}
	own.Deployment = api.ShownDeployment(chain)
	w.accepted = &own
	return own, nil
}

func hasPublished(dir string) bool {
	return filecheck.Exists(filepath.Join(dir, auditLogDir, logtree.PathCheckpoint))
}

// setAsideUnfinished quarantines partial data from an interrupted policy upload. Call it only while the broker is
// waiting for its first policy.
func setAsideUnfinished(dir string) error {
	if _, err := storage.ReadID(dir); !errors.Is(err, storage.ErrDamaged) {
		return nil
	}
	_, err := storage.Quarantine(dir, filepath.Join(dir, quarantineDir), clock())
	return err
}
