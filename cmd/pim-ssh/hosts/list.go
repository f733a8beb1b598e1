package hosts

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Host is one line of `host list -o json`. What a host reports of itself is for operators, auditors and stewards, and
// left out for others.
type Host struct {
	Name       statement.HostName `json:"name"`
	Labels     map[string]string  `json:"labels"`
	Addresses  []string           `json:"addresses"`
	Operator   statement.Person   `json:"operator"` // who signed its token; nobody in a pool
	Pool       statement.PoolName `json:"pool,omitzero"`
	EnrolledAt statement.Time     `json:"enrolled_at"`
	HostKeys   []statement.Key    `json:"host_keys"`
	Fresh      bool               `json:"fresh"` // a broker saw it within freshFor, and it is not silent
	LastSeen   statement.Time     `json:"last_seen,omitzero"`
	Mode       statement.Mode     `json:"mode,omitzero"`
	Version    string             `json:"version,omitzero"`
	// the newest version of policy documents that it can read; 0: not known
	PolicyVersion int `json:"policy_version,omitzero"`
	// it has no finding and refuses nothing. If it only observes, it is ready to enforce
	Ready *bool `json:"ready,omitempty"`
	// it would start a grant now, of every role that reaches it
	Granting *bool `json:"granting,omitempty"`
	Checking bool  `json:"checking,omitzero"` // its doctor has not looked in this mode yet
	// why it would refuse a grant, with the cure
	Refusals   []hoststate.Finding `json:"refusals,omitempty"`
	ReportedAt statement.Time      `json:"reported_at,omitzero"`
	Count      int                 `json:"finding_count,omitzero"`
	Findings   []string            `json:"findings,omitempty"` // of `host show` alone
	// by break-glass or at the console, that nobody has reviewed
	Entries []string `json:"entries,omitempty"`

	enrolled client.Host
	live     bool     // the fields are from its state, and not from its last report
	cures    []string // of Findings, if it is live
	// what its last signed report says, and its state does not
	onlySigned []string
	unrecorded []hoststate.Finding // under which sessions start without their recording
	lacksKeys  []hoststate.Finding // about providers
}

// freshFor is for how many seconds a host counts as fresh after a broker saw it. Hosts are connected all the time.
const freshFor statement.Seconds = 60

func listCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list enrolled hosts and their state",
		Long: "List the enrolled hosts. SEEN is \"fresh\" if a broker is in contact with the host, and otherwise\n" +
			"shows how long ago the last contact was.\n\n" +
			"Operators, auditors and stewards also see whether the host enforces the policy (MODE), its version\n" +
			"of pim-hostd, and whether it would accept a grant now (READY). The host reports this itself, at\n" +
			"least every 10 seconds. Use pim-ssh host show HOST to see its findings.",
		Example: `  pim-ssh host list`,
		Args:    cli.NoArgs("pim-ssh host list"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return list(cmd.Context(), c)
		},
	}
}

func showCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "show HOST",
		Short:   "show the details of a host and any problems found on it",
		Example: `  pim-ssh host show db1`,
		Args:    cli.OneArg("HOST", "pim-ssh host show db1"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := statement.ParseHostName(args[0])
			if err != nil {
				return cli.Usage("pim-ssh host list", "%v", err)
			}
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return show(cmd.Context(), c, name)
		},
	}
}

func list(ctx context.Context, c *cli.Connection) error {
	shown, err := Seen(ctx, c)
	if err != nil {
		return err
	}
	defer warnOfListedAddresses(c.Env, shown)
	entered := EntriesOrWarn(ctx, c)
	defer func() {
		if !c.JSON() {
			WarnOfEntries(c, entered)
		}
	}()
	var rows [][]string
	for _, host := range shown {
		host.Entries = entriesAt(entered, host.Name)
		if c.JSON() {
			if err := c.Term.JSON(host); err != nil {
				return err
			}
			continue
		}
		rows = append(rows, append([]string{
			string(host.Name), cli.Labels(host.Labels), strings.Join(host.Addresses, ","), host.enrolled.SignedBy(),
			host.EnrolledAt.String(),
		}, host.Readiness(c.Clock())...))
	}
	if len(rows) > 0 {
		c.Term.Table([]string{"HOST", "LABELS", "ADDRESSES", "OPERATOR", "ENROLLED", "SEEN", "MODE", "VERSION",
			"READY"}, rows)
		WarnOfTrouble(c, shown)
	} else if !c.JSON() && !c.Oversees() {
		c.Term.Info("no hosts to show: either none is enrolled, or the policy gives you no access; see: pim-ssh roles")
	} else if !c.JSON() {
		c.Term.Info("no hosts are enrolled; to add one, create a token with: pim-ssh host token NAME")
	}
	return nil
}

// WarnOfTrouble names the hosts that refuse grants, cannot record, or lack a provider's keys.
func WarnOfTrouble(c *cli.Connection, shown []Host) {
	warnOfRefusals(c, shown)
	for _, line := range unrecordedLines(shown) {
		c.Term.Warn("%s", line)
	}
	warnOfProviders(c, shown)
}

// Named returns one host as Seen does, and with its findings for those who oversee.
func Named(ctx context.Context, c *cli.Connection, name statement.HostName) (Host, error) {
	shown, err := Seen(ctx, c)
	if err != nil {
		return Host{}, err
	}
	i := slices.IndexFunc(shown, func(h Host) bool { return h.Name == name })
	if i < 0 {
		return Host{}, cli.Missing("pim-ssh host list", "no such host: %s", name)
	}
	if c.Oversees() {
		err = ReadReadiness(ctx, c, &shown[i])
	}
	return shown[i], err
}

// Facts returns what is known of a host, as labels and texts.
func (h Host) Facts(now statement.Time) [][2]string {
	readiness := h.Readiness(now)
	return [][2]string{
		{"host", string(h.Name)}, {"labels", cli.Labels(h.Labels)},
		{"addresses", strings.Join(h.Addresses, ", ")},
		{"enrolled", h.EnrolledAt.String() + ", with a token from " + h.enrolled.SignedBy()},
		{"seen", readiness[0]}, {"mode", readiness[1]}, {"version", readiness[2]}, {"ready", readiness[3]},
		{"keys", summary.KeysText(h.HostKeys)},
	}
}

// Cure returns what to try about one of Findings, or "".
func (h Host) Cure(finding int) string {
	if finding < len(h.cures) {
		return h.cures[finding]
	}
	return ""
}

func show(ctx context.Context, c *cli.Connection, name statement.HostName) error {
	host, err := Named(ctx, c, name)
	if err != nil {
		return err
	}
	entered := EntriesOrWarn(ctx, c)
	host.Entries = entriesAt(entered, name)
	defer WarnOfSignedOnly(c, host)
	if c.JSON() {
		return c.Term.JSON(host)
	}
	for _, line := range host.Facts(c.Clock()) {
		c.Term.Result("%-10s %s", line[0], cmp.Or(line[1], "-"))
	}
	for _, e := range entered {
		if e.entered.Host == name {
			c.Term.Result("%-10s %s: %s", "entered", e.ID(), e.text(c.Clock()))
		}
	}
	for i, finding := range host.Findings {
		c.Term.Result("  %s", finding)
		if cure := host.Cure(i); cure != "" {
			c.Term.Result("    try: %s", cure)
		}
	}
	if len(host.Findings) > 0 {
		c.Term.Info("to see how to fix each finding, run on %s: pim-hostd doctor", host.Name)
	}
	return nil
}

// Readiness returns the columns SEEN, MODE, VERSION and READY.
func (h Host) Readiness(now statement.Time) []string {
	seen := "fresh"
	switch {
	case h.LastSeen == 0:
		seen = "never"
	case !h.Fresh:
		seen = "stale: " + cli.RoughDuration(now.Sub(h.LastSeen))
	}
	return []string{seen, cmp.Or(string(h.Mode), "-"), cmp.Or(h.Version, "-"), h.readyText()}
}

// Seen returns the enrolled hosts, sorted by name, with what brokers know of how they are. Each broker sees only the
// hosts that are connected to it, so Seen asks all of them. One has to answer.
func Seen(ctx context.Context, c *cli.Connection) ([]Host, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	answer, err := brokers.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	enrolled, err := c.VerifyHosts(answer)
	if err != nil {
		return nil, err
	}
	lastSeen := map[statement.HostName]statement.Time{}
	for _, view := range append(answer.Hosts, askEachBroker(ctx, c)...) {
		lastSeen[view.Name] = max(lastSeen[view.Name], view.LastSeen)
	}
	views := map[statement.HostName]api.HostView{}
	for _, view := range answer.Hosts {
		views[view.Name] = view
	}
	states, err := readStates(ctx, c, "")
	if err != nil {
		return nil, err
	}
	var seen []Host
	for _, name := range slices.Sorted(maps.Keys(enrolled)) {
		host := newHost(enrolled[name])
		host.LastSeen = lastSeen[name]
		host.Fresh = c.Clock().Sub(host.LastSeen) <= freshFor
		if readiness := views[name].Readiness; readiness != nil {
			host.setReported(*readiness, c.Policy().V)
		}
		if state, known := states[name]; known {
			host.setLive(state)
		}
		seen = append(seen, host)
	}
	return seen, nil
}

// askEachBroker asks every broker by itself, and leaves out those that do not answer.
func askEachBroker(ctx context.Context, c *cli.Connection) []api.HostView {
	listed := c.Policy().Brokers
	if len(listed) < 2 || c.Getenv("PIM_SSH_BROKER") != "" {
		return nil
	}
	reader, err := c.Reader(ctx)
	if err != nil {
		return nil
	}
	var all []api.HostView
	var mu sync.Mutex
	var asking sync.WaitGroup
	for name, b := range listed {
		asking.Go(func() {
			doc := *c.Policy()
			doc.Brokers = map[statement.BrokerName]policy.Broker{name: b}
			one, err := api.NewClient(api.Config{Policy: &doc, Reader: reader})
			if err != nil {
				return
			}
			defer one.Close()
			answer, err := one.Hosts(ctx)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, answer.Hosts...)
		})
	}
	asking.Wait()
	return all
}

func newHost(host client.Host) Host {
	h := Host{
		Name: host.Token.Name, Labels: host.Token.Labels, Addresses: host.Token.Addresses, Operator: host.Token.Person,
		EnrolledAt: host.Enrolment.Created, HostKeys: host.Keys, enrolled: host,
	}
	if h.Pool = host.Token.Pool; h.Pool != "" {
		h.Operator, h.EnrolledAt = "", host.Token.AdmittedAt()
	}
	return h
}
