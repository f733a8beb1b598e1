package policy

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit/draft"
)

const (
	inventoryHint = "on each host, as root: pim-hostd standing -o json >HOST.json"
	maxInventory  = 256 << 20 // maximum bytes per file; one file may describe many hosts
)

// draftFlags holds the flags of policy draft.
type draftFlags struct {
	draft.Options
	dir, brokers string
	stewards     []string
}

// draftJSON is what policy draft prints with -o json.
type draftJSON struct {
	Files    []string `json:"files"`
	Unmapped []string `json:"unmapped"`
}

func draftCommand(env *cli.Env) *cobra.Command {
	var flags draftFlags
	cmd := &cobra.Command{
		Use:   "draft FILE...",
		Short: "generate a policy.yaml from the access that hosts allow today",
		Long: "Reads the output of `pim-hostd standing -o json` from your hosts. It writes a policy with users and\n" +
			"their keys, and with roles for sudo rules, groups and shared accounts. For each host, it also writes\n" +
			"the commands that service accounts run. Comments say where each item came from, and anything that\n" +
			"could not be converted is listed.",
		Example: "  pim-ssh policy draft standing/*.json --brokers brokers.yaml --steward dave,gwen",
		Args:    cli.SomeArgs("FILE", inventoryHint),
		RunE:    func(_ *cobra.Command, args []string) error { return runDraft(env, args, flags) },
	}

	set := cmd.Flags()
	set.StringVar(&flags.dir, "dir", "draft", "the `DIRECTORY` to create")
	set.StringVar(&flags.dir, "out", "draft", "the same as --dir: the `DIRECTORY` to create")
	set.StringVar(&flags.brokers, "brokers", "", "a `FILE` with the output of pim-brokerd init from each broker")
	set.StringSliceVar(&flags.stewards, "steward", nil,
		"a `USER` who signs the policy (default: two users who have root today)")
	set.StringSliceVar(&flags.Services, "service", nil, "treat this `ACCOUNT` as a shared or service account")
	set.StringSliceVar(&flags.People, "user", nil, "treat this `ACCOUNT` as a user's own account, regardless of "+
		"its name or uid")
	return cmd
}

func runDraft(env *cli.Env, paths []string, flags draftFlags) error {
	hosts, err := readInventories(paths)
	if err != nil {
		return err
	}
	if err := checkAccounts(hosts, slices.Concat(flags.People, flags.Services)); err != nil {
		return err
	}

	d := draft.New(hosts, flags.Options)
	stewards, errStewards := chooseStewards(d.Humans(), flags.stewards)
	brokers, errBrokers := readBrokers(flags.brokers)
	if err := cmp.Or(errStewards, errBrokers); err != nil {
		return err
	}

	if err := os.Mkdir(flags.dir, 0o755); err != nil {
		return cli.Usage("--dir with a directory that does not exist yet", "%v", err)
	}
	files := []string{filepath.Join(flags.dir, "policy.yaml")}
	err = cli.WriteFile(files[0], []byte(d.Policy(stewards, brokers)), 0o644)
	for _, host := range hosts {
		if text := d.Settings(host.Host); text != "" && err == nil {
			files = append(files, filepath.Join(flags.dir, "hosts", host.Host+".yaml"))
			err = cli.WriteFile(files[len(files)-1], []byte(text), 0o644)
		}
	}
	if err != nil {
		return err
	}

	if env.JSON() {
		return env.Term.JSON(draftJSON{files, d.Unmapped()})
	}
	for _, file := range files {
		env.Term.Result("%s", file)
	}
	env.Term.WarnEach(d.Unmapped())
	env.Term.Info("read the notes at the top of %s, then run: pim-ssh policy check %[1]s", files[0])
	return nil
}

func checkAccounts(hosts []hostprivileges.Host, named []string) error {
	for _, host := range hosts {
		for _, a := range host.Accounts {
			named = lists.Without(named, a.Name)
		}
	}
	if len(named) > 0 {
		return cli.Missing("correct --service or --user", "no host has an account %s", named[0])
	}
	return nil
}

func chooseStewards(people, named []string) ([]string, error) {
	if len(people) == 0 {
		return nil, cli.Invalid("--user ACCOUNT, or: pim-ssh policy init",
			"no user account on these hosts has an SSH key")
	}
	for _, name := range named {
		if !slices.Contains(people, name) {
			return nil, cli.Missing("leave out --steward, and add the user later with: pim-ssh user add NAME --steward",
				"no key found for %s on these hosts%s", name, cli.DidYouMean(name, people))
		}
	}
	if len(named) == 0 {
		return people[:min(2, len(people))], nil
	}
	return named, nil
}

// readBrokers returns a line of YAML for each broker. If path is empty, it returns a placeholder line, which policy
// check asks the user to fill in.
func readBrokers(path string) ([]string, error) {
	if path == "" {
		return []string{
			`b1: {address: "b1:7443", identity: "ssh-mldsa-44 …", ca: "ecdsa-sha2-nistp384 …", log: "ssh-mldsa-44 …", seal: "age1pq1…"}`}, nil
	}

	data, err := bounded.ReadFile(path)
	var lines []string
	for line := range strings.Lines(string(text.Decode(data))) {
		if strings.Contains(line, ": {address: ") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}

	if len(lines) == 0 {
		return nil, cli.Invalid("on each broker: pim-brokerd init --name b1 --address b1:7443", "%v",
			cmp.Or(err, errors.New(path+" contains no output of pim-brokerd init")))
	}
	return lines, nil
}

// readInventories returns the hosts of all files, sorted by name.
func readInventories(paths []string) ([]hostprivileges.Host, error) {
	hosts := map[string]hostprivileges.Host{}
	for _, path := range paths {
		data, err := bounded.ReadFileUpTo(path, maxInventory)
		if err != nil {
			return nil, cli.Invalid(inventoryHint, "%v", err)
		}
		if err := addHosts(hosts, text.Decode(data)); err != nil {
			return nil, cli.Invalid(inventoryHint, "%s: %v", path, err)
		}
	}
	return slices.SortedFunc(maps.Values(hosts),
		func(a, b hostprivileges.Host) int { return cmp.Compare(a.Host, b.Host) }), nil
}

func addHosts(hosts map[string]hostprivileges.Host, data []byte) error {
	decoder := jsontext.NewDecoder(bytes.NewReader(data))
	for read := 0; ; read++ {
		var host hostprivileges.Host
		rest := bytes.TrimSpace(data[decoder.InputOffset():])
		switch err := json.UnmarshalDecode(decoder, &host); {
		case errors.Is(err, io.EOF) && read > 0:
			return nil
		case err != nil || len(host.Accounts) == 0:
			return fmt.Errorf("expected one complete JSON object per host and nothing else, but found: %.40s", rest)
		}

		if _, err := statement.ParseHostName(host.Host); err != nil {
			return err
		}
		if _, twice := hosts[host.Host]; twice {
			return fmt.Errorf("host %s appears twice", host.Host)
		}
		hosts[host.Host] = host
	}
}
