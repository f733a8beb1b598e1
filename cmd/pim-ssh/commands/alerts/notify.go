package alerts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// notifyCommand is pim-ssh alerts notify.
func notifyCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "notify",
		Short: "check the destinations of notifications and SIEM exports",
		Example: `  pim-ssh alerts notify test
  pim-ssh alerts notify status`,
	}
	cmd.AddCommand(&cobra.Command{
		Use:     "test",
		Short:   "send a test message to each destination, and report the result",
		Example: `  pim-ssh alerts notify test`,
		Args:    cli.NoArgs("pim-ssh alerts notify test"),
		RunE:    connected(env, testAddresses),
	}, &cobra.Command{
		Use:     "status",
		Short:   "show the pending and failed messages for each destination",
		Example: `  pim-ssh alerts notify status`,
		Args:    cli.NoArgs("pim-ssh alerts notify status"),
		RunE:    connected(env, showDeliveries),
	})
	return cli.Group(cmd)
}

func (c connection) deliveries(ctx context.Context) (api.Deliveries, error) {
	all, err := c.brokers.Deliveries(ctx)
	if err == nil && len(all) == 0 {
		err = cli.Missing("add notify to every broker.yaml and restart the brokers: see broker.yaml(5)",
			"the leader has no notification destinations")
	}
	return all, err
}

func showDeliveries(ctx context.Context, c connection, _ []string) error {
	all, err := c.deliveries(ctx)
	if err != nil {
		return err
	}
	if c.JSON() {
		return c.Term.JSON(all)
	}

	var rows [][]term.Cell
	var lost [][]string
	for _, name := range lists.SortedKeys(all) {
		d := all[name]
		rows = append(rows, append(term.Cells(name, fmt.Sprint(d.Sent), fmt.Sprint(d.Lost)),
			c.TimeCell(d.Waiting, d.Waiting.String()), term.Cell{Text: d.Error, Tone: term.Danger}))
		for _, m := range d.GivenUp {
			lost = append(lost, []string{m.ID, c.Instant(m.At), name, string(m.To), m.Error})
		}
	}

	c.Term.PrintTable(term.Table{Header: []string{"ADDRESS", "SENT", "GIVEN UP", "WAITING SINCE", "ERROR"}, Rows: rows, Whole: true})
	if len(lost) > 0 {
		c.Term.Result("")
		c.Term.WholeTable([]string{"GIVEN UP", "AT", "ADDRESS", "TO", "ERROR"}, lost)
	}
	return nil
}

// testResult is what `notify test -o json` prints for one destination.
type testResult struct {
	Address   string `json:"address"`
	Delivered bool   `json:"delivered"`
	Error     string `json:"error,omitzero"`
}

func (r testResult) cell() term.Cell {
	if r.Delivered {
		return term.Cell{Text: "delivered", Tone: term.Good}
	}
	return term.Cell{Text: r.Error, Tone: term.Danger}
}

const testTimeout = time.Minute

func testAddresses(ctx context.Context, c connection, _ []string) error {
	before, err := c.deliveries(ctx)
	if err != nil {
		return err
	}

	head, err := c.Head(statement.KindNotifyTest, client.FilingLife)
	if err != nil {
		return err
	}
	filed, err := c.Submit(ctx, statement.NotifyTest{Head: head})
	if err != nil {
		return err
	}

	failed := 0
	end := time.Now().Add(testTimeout)
	for _, name := range lists.SortedKeys(before) {
		result, err := c.awaitDelivery(ctx, name, filed.Index, before[name].Failures, end)
		if err != nil {
			return err
		}
		if !result.Delivered {
			failed++
		}
		if !c.JSON() {
			c.Term.Result("%s: %s", name, result.cell())
		} else if err := c.Term.JSON(result); err != nil {
			return err
		}
	}

	if failed > 0 {
		return cli.Invalid("fix notify or feed in broker.yaml and restart the brokers, then run: pim-ssh alerts notify test",
			"%d of %d destinations did not receive the test message", failed, len(before))
	}
	// If the brokers are configured with different destinations, warn but do not fail. Brokers at different sites may
	// use different relays on purpose.
	if err := c.brokers.CheckDestinations(ctx); err != nil {
		c.Term.Warn("warning: %v", err)
	}
	return nil
}

// awaitDelivery waits for the test message, which is the audit log event at index, to reach the named destination. It
// gives up when a delivery attempt fails, or at the time end. failures is the destination's failure count before the
// test, so that earlier failures are ignored.
func (c connection) awaitDelivery(ctx context.Context, name string, index, failures uint64,
	end time.Time) (testResult, error) {
	for ; time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		all, err := c.deliveries(ctx)
		d := all[name]
		lost := slices.IndexFunc(d.GivenUp, func(m api.GivenUp) bool { return m.Index == index })
		switch {
		case err != nil:
			return testResult{}, err
		case lost >= 0:
			return testResult{name, false, d.GivenUp[lost].Error}, nil
		case d.Tested >= index && !d.Invalid:
			return testResult{name, true, ""}, nil
		case d.Invalid || (d.Error != "" && d.Failures > failures):
			return testResult{name, false, d.Error}, nil
		}
	}
	return testResult{name, false, "not delivered within a minute: see pim-ssh alerts notify status"}, nil
}
