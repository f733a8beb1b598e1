package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func statusCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "show the leader, and whether each broker is up and in sync",
		Long: `Show which broker is the leader, which brokers vote and respond, and how many events each is behind.
You must be an operator, an auditor or a steward.

If the cluster is unavailable, show which brokers are reachable and which to start, and exit with
status 69.`,
		Example: `  pim-ssh cluster status
  pim-ssh cluster status --json`,
		Args: cli.NoArgs("pim-ssh cluster status"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			shown, err := readCluster(cmd.Context(), env)
			if broker.KindOf(err) == broker.Unavailable {
				return showReachable(cmd.Context(), env, err)
			}
			if err != nil {
				return err
			}
			if err := noteEpoch(env, shown.Epoch); err != nil {
				env.Term.Warn("cannot save epoch %d for a later restore: %v", shown.Epoch, err)
			}
			return printCluster(env, shown)
		},
	}
}

// readCluster returns the cluster as the broker that answers sees it.
func readCluster(ctx context.Context, env *cli.Env) (api.Cluster, error) {
	c, err := env.Connect(ctx)
	if err != nil {
		return api.Cluster{}, err
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return api.Cluster{}, err
	}
	return brokers.Cluster(ctx)
}

func printCluster(env *cli.Env, shown api.Cluster) error {
	if env.JSON() {
		return env.Term.JSON(shown)
	}
	var rows [][]string
	for _, b := range shown.Brokers {
		place := string(b.Membership)
		if b.Name == shown.Leader {
			place += ", leads"
		}
		row := []string{string(b.Name), place, "no", "-", "-", "-", "-"}
		if b.Reachable {
			row = []string{string(b.Name), place, "yes", fmt.Sprint(b.Behind), fmt.Sprint(b.Rules), b.Version,
				fmt.Sprintf("%+d s", b.ClockAhead)}
		}
		rows = append(rows, row)
	}
	env.Term.Table([]string{"BROKER", "STANDING", "ANSWERS", "BEHIND", "RULES", "VERSION", "CLOCK"}, rows)
	for _, b := range shown.Brokers {
		for _, note := range notes(b) {
			env.Term.Info("%s: %s", b.Name, note)
		}
	}
	if shown.Leader == "" {
		env.Term.Info("the cluster has no leader")
	}
	env.Term.Info("%d events, rules version %d (reported by %s)", shown.Events, shown.Rules, shown.AnsweredBy)
	if shown.Epoch > 0 {
		env.Term.Info("epoch %d: the brokers were restored from a backup", shown.Epoch)
	}
	return nil
}

// yearOfRoom is from how many days on a disk needs no word.
const yearOfRoom = 365

// notes returns what an operator may want to act on. It names no disk to add: pim-brokerd join prints that on the
// machine itself.
func notes(b api.BrokerView) []string {
	var all []string
	switch b.Membership {
	case api.MembershipRemoved:
		all = append(all, "to add it again, run pim-brokerd quarantine on it, then pim-brokerd join")
	case api.MembershipListed:
		all = append(all, "to add it to the cluster, run pim-brokerd join on it")
	}
	if b.First > 0 {
		all = append(all, fmt.Sprintf("stores the audit log from event %d onwards; earlier events are in the archive", b.First))
	}
	if b.NotDropped != "" {
		all = append(all, "has not dropped archived events: "+b.NotDropped)
	}
	if b.DiskLow {
		all = append(all, "disk almost full")
	} else if b.DaysOfRoom != nil && *b.DaysOfRoom < yearOfRoom {
		all = append(all, fmt.Sprintf("days until its disk is full: %d", *b.DaysOfRoom))
	}
	if b.ClockAhead > event.MaxSkew || b.ClockAhead < -event.MaxSkew {
		all = append(all, "its clock differs from the other brokers' clocks; run timedatectl on it")
	}
	for _, name := range slices.Sorted(maps.Keys(b.RefusedBy)) {
		all = append(all, fmt.Sprintf("%s refuses its connections: %s", name, b.RefusedBy[name]))
	}
	if b.Why != "" {
		all = append(all, b.Why)
	}
	return all
}

// reachableJSON is one broker in `cluster status -o json` when none answers for the cluster.
type reachableJSON struct {
	Name      statement.BrokerName `json:"name"`
	Address   string               `json:"address"`
	Reachable bool                 `json:"reachable"`
	Why       string               `json:"why"`
}

// showReachable prints which brokers can be reached when none answers for the cluster. It
// checks that each proves its key of the pinned policy, and whether it says that it is ready.
func showReachable(ctx context.Context, env *cli.Env, cause error) error {
	c, err := env.Offline()
	if err != nil {
		return err
	}
	brokers := checkAll(ctx, c.Policy())
	if env.JSON() {
		return errors.Join(env.Term.JSON(map[string]any{"brokers": brokers}), cause)
	}
	var rows [][]string
	for _, b := range brokers {
		rows = append(rows, []string{string(b.Name), map[bool]string{true: "yes", false: "no"}[b.Reachable], b.Why})
	}
	env.Term.Table([]string{"BROKER", "ANSWERS", "NOTE"}, rows)
	return cause
}

// checkAll asks every broker at the same time whether it is ready.
func checkAll(ctx context.Context, doc *policy.Document) []reachableJSON {
	results := make([]reachableJSON, len(doc.Brokers))
	var checks sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(doc.Brokers)) {
		checks.Go(func() { results[i] = checkBroker(ctx, *doc, name) })
	}
	checks.Wait()
	return results
}

func checkBroker(ctx context.Context, doc policy.Document, name statement.BrokerName) reachableJSON {
	result := reachableJSON{Name: name, Address: doc.Brokers[name].Address}
	doc.Brokers = map[statement.BrokerName]policy.Broker{name: doc.Brokers[name]}
	one, err := api.NewClient(api.Config{Policy: &doc})
	if err == nil {
		defer one.Close()
		err = one.Health(ctx)
	}
	result.Reachable = err == nil
	switch {
	case errors.Is(err, api.ErrNotReady):
		result.Reachable, result.Why = true, "running, but not ready to serve"
	case err != nil:
		result.Why = err.Error()
	}
	return result
}
