package audit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh audit.
func Command(env *cli.Env) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "search and verify the audit log and session recordings",
		Long: `Every event goes into an audit log that each broker signs, so no broker can change it undetected.
These commands read the audit log from the brokers or, with --dir, from a copy of a broker's
DIR/record folder without contacting any broker. Commands that read the whole log also check every
signature and replay every decision.`,
		Example: `  pim-ssh audit grants --host db1 --since 7d
  pim-ssh audit show r-k7q2
  pim-ssh audit verify`,
	}
	for _, sub := range []*cobra.Command{verifyCommand(env, &dir), grantsCommand(env, &dir), listCommand(env, &dir),
		showCommand(env, &dir), exportCommand(env, &dir)} {
		sub.Flags().StringVar(&dir, "dir", "",
			"read a copy of a broker's audit log in this `DIRECTORY` instead of contacting brokers")
		AddArchiveFlag(sub, env)
		cmd.AddCommand(sub)
	}
	cmd.AddCommand(archiveCommand(env), keygenCommand(env))
	return cli.Group(cmd)
}

// Record is one broker's record of every event, with its newest checkpoint.
type Record struct {
	Name   string       // the broker's, or that of the directory
	Source audit.Source // with the archive behind it
	Signed audit.Signed
	Err    error // why the checkpoint is not signed by that broker; nil when it is

	index   indexFunc // nil for a copy
	dropped dropped
}

// openRecords opens the record of every broker that answers, or the copy in a directory.
func openRecords(ctx context.Context, env *cli.Env, dir string) (*cli.Connection, []Record, error) {
	if dir != "" {
		return openCopy(ctx, env, dir)
	}
	c, err := env.Connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	all, err := auditorsRecords(ctx, c)
	return c, all, err
}

func auditorsRecords(ctx context.Context, c *cli.Connection) ([]Record, error) {
	if !c.Policy().Auditor(c.Person()) {
		return nil, cli.Denied("ask one of the auditors listed by pim-ssh policy show", "%s is not an auditor", c.Person())
	}
	return BrokerRecords(ctx, c)
}

func openCopy(ctx context.Context, env *cli.Env, dir string) (*cli.Connection, []Record, error) {
	c, err := env.Offline()
	if err != nil {
		return nil, nil, err
	}
	r := Record{Name: dir, Source: tiles.FromFS(os.DirFS(dir))}
	err = r.readCheckpoint(c.Chain(), "")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, cli.Missing("specify a copy of a broker's /var/lib/pim-ssh/broker/record",
			"%s has no checkpoint: %v", dir, err)
	}
	if archivePlace(c) != "" {
		r.findDropped(ctx, c)
	}
	return c, []Record{r}, err
}

// BrokerRecords opens the record of every broker that answers. Brokers decide whether the person may read them.
func BrokerRecords(ctx context.Context, c *cli.Connection) ([]Record, error) {
	reader, err := c.Reader(ctx)
	if err != nil {
		return nil, err
	}
	var all []Record
	var unreachable error
	brokers := c.Policy().Brokers
	for _, name := range slices.Sorted(maps.Keys(brokers)) {
		address, only := brokers[name].Address, c.Getenv("PIM_SSH_BROKER")
		if only != "" && only != address && len(brokers) > 1 {
			continue
		}
		if only != "" {
			address = only
		}
		one, err := api.NewClient(api.Config{Policy: c.Policy(), Address: address, Reader: reader})
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, one.Close)
		r := Record{Name: string(name), Source: one.Record(ctx)}
		r.index = func(l summary.Lookup, from uint64) ([]uint64, error) { return one.EventsFor(ctx, l, from) }
		if err = r.awaitCheckpoint(ctx, c.Chain(), name); err == nil && archivePlace(c) != "" {
			err = r.askDropped(ctx, c, one)
		}
		if broker.KindOf(err) == broker.Unavailable {
			c.Term.Warn("broker %s is not responding, so its audit log is not checked", name)
			unreachable = err
			continue
		}
		if err != nil {
			r.Err = fmt.Errorf("cannot read the broker's checkpoint: %w", err)
		}
		all = append(all, r)
	}
	if len(all) == 0 {
		return nil, unreachable
	}
	return all, nil
}

// readCheckpoint reads the newest checkpoint. It returns an error when there is none to read, and sets Err when the
// broker did not sign it.
func (r *Record) readCheckpoint(chain policy.Chain, name statement.BrokerName) error {
	text, err := r.Source(audit.PathCheckpoint)
	if err != nil {
		return err
	}
	r.Signed, r.Err = verifylog.OpenCheckpoint(chain, text)
	if r.Err == nil && name != "" && r.Signed.Broker != name {
		r.Err = fmt.Errorf("broker %s serves a checkpoint that broker %s signed", name, r.Signed.Broker)
	}
	return nil
}

// publishTimeout is how long a broker may take to publish what another published already, and to find its own record
// after a start.
const publishTimeout = 5 * time.Second

// awaitCheckpoint is readCheckpoint for a broker that may have started a moment ago: it answers before it has found its
// record.
func (r *Record) awaitCheckpoint(ctx context.Context, chain policy.Chain, name statement.BrokerName) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	err := r.readCheckpoint(chain, name)
	for errors.Is(err, fs.ErrNotExist) && pause(ctx) {
		err = r.readCheckpoint(chain, name)
	}
	return err
}

// AwaitNewest reads checkpoints again until one has every event that the cluster has now: a broker signs a checkpoint a
// moment after the event. It warns if none gets there.
func AwaitNewest(ctx context.Context, c *cli.Connection, all []Record) error {
	brokers, err := c.API(ctx)
	if err != nil {
		return err
	}
	cluster, err := brokers.Cluster(ctx)
	if err != nil {
		c.Term.Warn("the newest events may be missing: %s", err)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 4*publishTimeout)
	defer cancel()
	for !slices.ContainsFunc(all, func(r Record) bool { return r.Err != nil || r.Signed.Size >= cluster.Events }) {
		if !pause(ctx) {
			c.Term.Warn("no broker has signed all %d events yet, so the newest are missing", cluster.Events)
			break
		}
		for i := range all {
			_ = all[i].readCheckpoint(c.Chain(), statement.BrokerName(all[i].Name)) // the one from before stays
		}
	}
	return nil
}

// pause waits before the next attempt, and reports whether there is time for one.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(publishTimeout / 50):
		return true
	}
}

// longest returns the record with the most events.
func longest(all []Record) Record {
	return slices.MaxFunc(all, func(a, b Record) int { return int(a.Signed.Size) - int(b.Signed.Size) })
}

// CheckpointsBeside returns the checkpoints of the other brokers. It leaves out those that are ahead: they are compared
// where their own record is verified.
func CheckpointsBeside(all []Record, of Record) []audit.Signed {
	var signed []audit.Signed
	for _, r := range all {
		if r.Name != of.Name && r.Err == nil && r.Signed.Size <= of.Signed.Size {
			signed = append(signed, r.Signed)
		}
	}
	return signed
}

// checkpointDir holds the newest checkpoint of each broker that an audit found sound.
func checkpointDir(env *cli.Env) (string, error) {
	state, err := env.StateDir()
	return filepath.Join(state, "checkpoints"), err
}

// SavedCheckpoints returns the checkpoints of earlier audits. It warns of one whose signer no policy lists, and leaves
// it out.
func SavedCheckpoints(c *cli.Connection) ([]verifylog.Seen, error) {
	dir, err := checkpointDir(c.Env)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var all []verifylog.Seen
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		signed, err := verifylog.OpenCheckpoint(c.Chain(), text)
		if err != nil {
			c.Term.Warn("cannot compare the audit log with the saved checkpoint %s: %v", filepath.Join(dir, entry.Name()), err)
			continue
		}
		_, suffix, _ := strings.Cut(entry.Name(), ".")
		epoch, _ := strconv.ParseUint(suffix, 10, 64) // no suffix: before the first restore
		all = append(all, verifylog.Seen{Signed: signed, Epoch: epoch})
	}
	return all, nil
}

// SaveCheckpoint saves a checkpoint that was found sound in an epoch, unless a newer one was saved before.
func SaveCheckpoint(env *cli.Env, signed audit.Signed, epoch uint64, saved []verifylog.Seen) error {
	for _, old := range saved {
		if old.Broker == signed.Broker && old.Epoch == epoch && old.Size >= signed.Size {
			return nil
		}
	}
	name := string(signed.Broker)
	if epoch > 0 {
		name += "." + strconv.FormatUint(epoch, 10)
	}
	dir, err := checkpointDir(env)
	if err != nil {
		return err
	}
	return cli.WriteFile(filepath.Join(dir, name), signed.Text, 0o600)
}
