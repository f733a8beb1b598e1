package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Config is what the reader needs from its program. Only Archive may be empty.
type Config struct {
	Chain       func() policy.Chain // the policy history that the user has verified
	Checkpoints string              // the directory of the saved checkpoints
	Archive     string              // read the archive here instead of where the policy says
	Getenv      func(string) string // for PIM_SSH_BROKER, and the credentials of an archive in a bucket
	Now         func() time.Time
	Warn        func(format string, args ...any) // prints warnings, including each problem with the logs as soon as it is found
	Progress    func(task string, total uint64) Progress
}

func (c Config) clock() statement.Time { return statement.TimeOf(c.Now()) }

// Logs holds the audit logs of all brokers that answer, or a single local copy. It is not safe for concurrent use.
type Logs struct {
	All []Log // in the order of the brokers' names

	config  Config
	client  *client.Client // nil when reading a local copy
	saved   []verifylog.Seen
	reasons []verdict.Reason
}

// Log is one broker's audit log, with its newest checkpoint. It has not been compared with any other.
type Log struct {
	Name   string         // the name of the broker, or of the copy's directory
	Source logtree.Source // reads the log's files, taking dropped events from the archive
	Signed logtree.Signed
	Err    error // why the checkpoint is unreadable or not signed by this broker; nil if it is valid

	api     *api.Client // nil if the log is a local copy
	index   indexFunc   // nil if the log is a local copy
	dropped dropped
}

// Connect opens the log of every broker that answers. Brokers decide whether the user may read them.
func Connect(ctx context.Context, config Config, c *client.Client) (*Logs, error) {
	session, err := c.Reader(ctx)
	if err != nil {
		return nil, err
	}

	l := &Logs{config: config, client: c}
	var unreachable error
	brokers := c.Policy().Brokers
	only := config.Getenv("PIM_SSH_BROKER")
	for _, name := range lists.SortedKeys(brokers) {
		if only != "" && only != brokers[name].Address && len(brokers) > 1 {
			l.incomplete(BrokerNotCompared, string(name), "PIM_SSH_BROKER excludes broker %s, so its audit log is not checked", name)
			continue
		}

		one, err := api.NewClient(api.Config{Policy: c.Policy(), Address: cmp.Or(only, brokers[name].Address), Reader: session})
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, one.Close)
		r := Log{Name: string(name), Source: one.Record(ctx), api: one}
		r.index = func(l summary.Lookup, from uint64) ([]uint64, error) { return auditquery.EventsFor(ctx, one, l, from) }

		if err = r.awaitCheckpoint(ctx, config.Chain(), name); err == nil && config.ArchiveLocation() != "" {
			err = l.fetchDropped(ctx, &r)
		}
		if broker.KindOf(err) == broker.Unavailable || api.IsClockError(err) {
			l.incomplete(BrokerNotCompared, r.Name, "broker %s is not responding, so its audit log is not checked", name)
			unreachable = err
			continue
		}
		if err != nil {
			r.Err = fmt.Errorf("cannot read the broker's checkpoint: %w", err)
		}
		l.All = append(l.All, r)
	}

	if len(l.All) == 0 {
		return nil, cmp.Or(unreachable, error(broker.Refusef(broker.Invalid, "unset it, or use an address that pim-ssh policy show lists",
			"PIM_SSH_BROKER is %s, which is not the address of any broker in the policy", only)))
	}
	return l, l.loadSaved()
}

// OpenCopy opens a copy of a broker's log, and contacts no broker. The name is for messages.
func OpenCopy(ctx context.Context, config Config, name string, files fs.FS) (*Logs, error) {
	l := &Logs{config: config}
	r := Log{Name: name, Source: tiles.FromFS(files)}
	err := r.readCheckpoint(config.Chain(), "")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, broker.Refusef(broker.Missing, "specify a copy of a broker's /var/lib/pim-ssh/broker/record",
			"%s has no checkpoint: %v", name, err)
	}
	if err != nil {
		return nil, err
	}

	if config.ArchiveLocation() != "" {
		l.findDropped(ctx, &r)
	}
	if len(config.Chain().Current().Brokers) > 1 {
		l.incomplete(BrokerNotCompared, "", "%s is a copy of one broker's audit log, and is not compared with the other brokers", name)
	}
	l.All = []Log{r}
	return l, l.loadSaved()
}

// readCheckpoint reads the log's newest checkpoint into r.Signed. It returns an error only if the checkpoint cannot be
// read. If the checkpoint lacks a valid signature from the named broker, it sets r.Err instead.
//
// The name is "" for a stored copy, which a former log key may have signed. A running broker must use its current key.
func (r *Log) readCheckpoint(chain policy.Chain, name statement.BrokerName) error {
	text, err := r.Source(logtree.PathCheckpoint)
	if err != nil {
		return err
	}
	if name == "" {
		r.Signed, r.Err = verifylog.OpenCheckpoint(chain, text)
		return nil
	}
	r.Signed, r.Err = logtree.Open(text, chain.Deployment(), chain.Current().LogKeys())
	if r.Err == nil && r.Signed.Broker != name {
		r.Err = fmt.Errorf("broker %s serves a checkpoint that broker %s signed", name, r.Signed.Broker)
	}
	return nil
}

// publishTimeout is how long to wait for a broker to publish a checkpoint, when the broker is behind the others or has
// just started.
const publishTimeout = 5 * time.Second

const pollInterval = publishTimeout / 100

// awaitCheckpoint is like readCheckpoint, but retries while there is none, because a broker that has just started
// answers requests before it has loaded its log.
func (r *Log) awaitCheckpoint(ctx context.Context, chain policy.Chain, name statement.BrokerName) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	err := r.readCheckpoint(chain, name)
	for errors.Is(err, fs.ErrNotExist) && backoff.Sleep(ctx, pollInterval) {
		err = r.readCheckpoint(chain, name)
	}
	return err
}

// AwaitNewest waits until some broker has signed a checkpoint that covers all of the cluster's current events, which
// normally happens a moment after each event. If the wait times out, the verdict becomes incomplete.
//
// It returns an error if the cluster's rules version is too new for this release.
func (l *Logs) AwaitNewest(ctx context.Context) error {
	if l.client == nil {
		return nil
	}

	brokers, err := l.client.API(ctx)
	if err != nil {
		return err
	}
	cluster, err := brokers.Cluster(ctx)
	// Refuse a log whose rules version is too new for this release. Reading the log might not reveal that, because a
	// search by index skips the event that raised the version.
	if cluster.Rules > event.Rules {
		return verifylog.TooOld("the audit log", fmt.Errorf("a broker reports rules version %d", cluster.Rules))
	}
	if err != nil {
		l.incomplete(NewestMissing, "", "the newest events may be missing: %s", err)
	} else if !l.await(ctx, 4*publishTimeout, cluster.Events, 1) {
		l.incomplete(NewestMissing, "", "no broker has signed all %d events yet, so the newest are missing", cluster.Events)
	}
	return nil
}

// await waits until the given number of brokers ("enough") have signed a checkpoint of at least "size" events. It
// returns false if the time limit passes first. If fewer brokers have a valid checkpoint at all, it waits only for
// those.
func (l *Logs) await(ctx context.Context, limit time.Duration, size uint64, enough int) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for len(l.reaching(size)) < min(enough, len(l.reaching(0))) {
		if l.client == nil || !backoff.Sleep(ctx, pollInterval) {
			return false
		}
		l.refresh(size)
	}
	return true
}

// refresh rereads the checkpoints that have fewer than size events. It replaces one only with a valid, larger
// checkpoint.
func (l *Logs) refresh(size uint64) {
	for i, r := range l.All {
		if r.Err == nil && r.Signed.Size < size && r.readCheckpoint(l.config.Chain(), r.Signed.Broker) == nil &&
			r.Err == nil && r.Signed.Size > l.All[i].Signed.Size {
			l.All[i] = r
		}
	}
}

// reaching returns the logs that have a valid checkpoint of at least size events.
func (l *Logs) reaching(size uint64) []Log {
	return lists.Drop(l.All, func(r Log) bool { return r.Err != nil || r.Signed.Size < size })
}

// longest returns the valid log with the most events. If no log is valid, it returns a log whose Err is set.
func (l *Logs) longest() Log {
	valid := l.reaching(0)
	if len(valid) == 0 {
		return l.All[0]
	}
	return slices.MaxFunc(valid, func(a, b Log) int { return cmp.Compare(a.Signed.Size, b.Signed.Size) })
}

// Checks builds the input to verifylog.Verify for one broker's log. The input includes the checkpoints to compare the
// log with: those saved by earlier audits, and those of other brokers. A broker with a longer log is left out, because
// the two logs are compared when the longer one is verified.
func (l *Logs) Checks(of Log) verifylog.AuditLog {
	checks := verifylog.AuditLog{Source: of.Source, Signed: of.Signed, Before: l.saved, Pinned: l.config.Chain(), Now: l.config.clock()}
	for _, r := range l.reaching(0) {
		if r.Name != of.Name && r.Signed.Size <= of.Signed.Size {
			checks.Others = append(checks.Others, r.Signed)
		}
	}
	return checks
}
