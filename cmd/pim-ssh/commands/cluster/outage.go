package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// reachableJSON describes one broker in `cluster status -o json` when the cluster is unavailable.
type reachableJSON struct {
	Name      statement.BrokerName `json:"name"`
	Address   string               `json:"address"`
	Reachable bool                 `json:"reachable"`
	Why       string               `json:"why"`

	ready bool // whether the broker is ready to serve requests
}

// showReachable prints which brokers can be reached when the cluster is unavailable. It checks that each broker has the
// key that the saved policy lists, and asks whether it is ready.
func showReachable(ctx context.Context, env *cli.Env, cause error) error {
	c, err := env.Offline()
	if err != nil {
		return err
	}

	brokers := checkAll(ctx, c.Policy())
	cause = explainOutage(brokers, cause)
	if env.JSON() {
		return errors.Join(env.Term.JSON(map[string]any{"brokers": brokers}), cause)
	}

	table := term.Table{Header: []string{"BROKER", "ANSWERS", "NOTE"}}
	for _, b := range brokers {
		table.Rows = append(table.Rows, []term.Cell{{Text: string(b.Name)}, answersCell(b.Reachable), {Text: b.Why}})
	}
	env.Term.PrintTable(table)
	return cause
}

// explainOutage improves the error for an unavailable cluster. If some brokers are running but none is ready, the new
// error says which brokers to start. In other cases it returns the original error, cause, which is more helpful if the
// real problem is a wrong address or key.
//
// When it works out how many brokers must run, it assumes that all of them vote. The real list of voters is unavailable
// during an outage.
func explainOutage(brokers []reachableJSON, cause error) error {
	var down []statement.BrokerName
	for _, b := range brokers {
		if b.ready {
			return cause
		}
		if !b.Reachable {
			down = append(down, b.Name)
		}
	}

	up := len(brokers) - len(down)
	majority := len(brokers)/2 + 1
	outage := &broker.Error{Kind: broker.Unavailable, Err: cause}
	switch {
	case up == 0:
		return cause
	case up < majority:
		outage.Msg = fmt.Sprintf("the cluster is unavailable: %d of %d brokers are needed, but only %d can be reached",
			majority, len(brokers), up)
		outage.Hint = "start " + anyOf(majority-up, down) + ": systemctl start pim-brokerd; if they are lost for good, " +
			"restore from a surviving broker with pim-brokerd export and pim-ssh cluster restore"
	default:
		outage.Msg = fmt.Sprintf("the cluster has no leader, although %d of %d brokers can be reached", up, len(brokers))
		outage.Hint = "wait a few seconds for an election; then check that the brokers can reach each other, and read " +
			"journalctl -u pim-brokerd on them"
		if len(down) > 0 {
			outage.Hint = "start " + text.Join(down, " and ") + ", or " + outage.Hint
		}
	}
	return outage
}

// anyOf describes a choice of count brokers: "b1 or b3", or "2 of b1, b3, b4".
func anyOf(count int, names []statement.BrokerName) string {
	if count == 1 {
		return text.Join(names, " or ")
	}
	return fmt.Sprintf("%d of %s", count, text.Join(names, ", "))
}

// checkAll asks every broker at the same time whether it is ready.
func checkAll(ctx context.Context, doc *policy.Document) []reachableJSON {
	results := make([]reachableJSON, len(doc.Brokers))
	var checks sync.WaitGroup
	for i, name := range lists.SortedKeys(doc.Brokers) {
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
	result.ready = err == nil
	switch {
	case errors.Is(err, api.ErrNotReady):
		result.Reachable = true
		result.Why = "running, but not ready to serve"
	case err != nil:
		result.Why = whyUnreachable(err)
	}
	return result
}

// whyUnreachable returns the reason why one broker cannot be reached. It strips the client's "no broker answered",
// which would wrongly suggest the whole cluster.
func whyUnreachable(err error) string {
	if request, is := errors.AsType[*url.Error](err); is {
		return request.Err.Error()
	}
	if all, is := errors.AsType[*broker.Error](err); is && all.Err != nil {
		err = all.Err
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}
