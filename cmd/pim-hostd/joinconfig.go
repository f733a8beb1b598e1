package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/join"
)

// The files in which `pim-hostd join` stores the signed policy and the pool's key, when the host joins a pool.
const (
	poolChainFile = "/etc/pim-ssh/pool.chain"
	poolKeyFile   = "/etc/pim-ssh/pool.key"
)

const newConfig = "# Settings of the pim-ssh agent. See host.yaml(5).\n"

// writeJoinConfig creates or extends host.yaml with the settings that the join code requires, and the proxy that join
// used.
func writeJoinConfig(path string, in join.Invitation, keyType statement.KeyType, proxy string) error {
	old, err := bounded.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		old = nil
		err = nil
	}
	if err != nil {
		return err
	}

	text, err := configWith(path, old, in, keyType, proxy)
	if err != nil || text == string(old) {
		return err
	}

	if strings.Contains(proxy, "@") { // the proxy URL contains a password
		return enforce.WriteFile(path, text, 0o600)
	}
	if info, err := os.Stat(path); err == nil {
		return atomicfile.Write(path, []byte(text), info.Mode().Perm())
	}
	return enforce.WriteFile(path, text, 0o644)
}

// configWith returns the text of host.yaml with the settings that a join code requires. It never changes an existing
// setting.
func configWith(path string, old []byte, in join.Invitation, keyType statement.KeyType, proxy string) (string, error) {
	text := string(old)
	if text == "" {
		text = newConfig
	}
	c, err := parseConfig(path, []byte(text))
	if err != nil {
		return "", err
	}

	var added string
	isListed := slices.ContainsFunc(slices.Collect(maps.Values(in.Chain.Current().Brokers)),
		func(b policy.Broker) bool { return b.Address == in.Line.Address })
	if c.Broker == "" && !isListed && !in.IsRepeated { // Save the join code's broker address if the policy does not list it.
		added = fmt.Sprintf("broker: %q\n", in.Line.Address)
	}
	// Save the proxy only on the first join. A repeated join may not contact a broker, so it does not show that the
	// proxy works.
	if c.Proxy == "" && proxy != "" && !in.IsRepeated {
		added += fmt.Sprintf("proxy: %q\n", proxy)
	}
	switch {
	case c.Pool == nil && in.Pool != "":
		added += fmt.Sprintf("pool:\n  name: %q\n  chain: %s\n  key: %s\n", in.Pool, poolChainFile, poolKeyFile)
		if keyType != "" {
			added += "  key_type: " + keyType.Flag() + "\n"
		}
	case c.Pool != nil && (c.Pool.Name != in.Pool || c.Pool.Chain != poolChainFile || c.Pool.Key != poolKeyFile):
		return "", fmt.Errorf("%s has a pool section that does not match this join code: remove it, then repeat this command", path)
	}
	if added == "" {
		return text, nil
	}

	text = strings.TrimSuffix(text, "\n") + "\n" + added
	if _, err := parseConfig(path, []byte(text)); err != nil {
		added = strings.ReplaceAll(added, strconv.Quote(proxy), "THE VALUE OF PIM_SSH_PROXY")
		return "", fmt.Errorf("cannot append to %s; add these settings to it, then repeat this command:\n%s", path, added)
	}
	return text, nil
}
