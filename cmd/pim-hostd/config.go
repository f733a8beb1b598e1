package main

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/proxyurl"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/pool"
	"pim-ssh/pam/uplink/link"
)

// config is /etc/pim-ssh/host.yaml. The file and every key in it are optional.
type config struct {
	Exempt     []configfiles.Exempt
	ExemptKeys []policy.ExemptKey
	Accept     []string // findings of `pim-hostd doctor` that the admin has chosen to tolerate, each as "ID WHERE"
	Broker     string   // host:port to dial instead of the policy's addresses; the broker's key must still match
	Proxy      string   // the URL of an HTTP proxy; never print it, because it may contain a password
	Metrics    metricsConfig
	Pool       *pool.Settings // nil unless this machine enrols in a pool

	AccountUIDs accounts.UIDRange
}

// uplink returns a client for pim-uplink, the process that makes the agent's network connections. It uses the proxy
// from host.yaml.
func (c config) uplink() link.Uplink {
	return link.Uplink{Socket: uplink.Socket, Proxy: c.Proxy}
}

// configYAML is host.yaml as decoded, before validation.
type configYAML struct {
	Exempt []struct {
		Account  string   `yaml:"account"`
		As       string   `yaml:"as"` // default: root
		Commands []string `yaml:"commands"`
		Patterns []string `yaml:"patterns"`

		KeepSudoers bool `yaml:"keep_sudoers"`
	} `yaml:"exempt"`
	ExemptKeys []struct {
		Account string `yaml:"account"`
		Key     string `yaml:"key"`
		Command string `yaml:"command"`
		From    string `yaml:"from"`

		AnyCommand bool `yaml:"any_command"`
	} `yaml:"exempt_keys"`
	Accept  []string      `yaml:"accept"`
	Broker  string        `yaml:"broker"`
	Proxy   string        `yaml:"proxy"`
	Metrics metricsConfig `yaml:"metrics"`
	Pool    *poolYAML     `yaml:"pool"`

	AccountUIDs *struct {
		First int64 `yaml:"first"`
		Last  int64 `yaml:"last"`
	} `yaml:"account_uids"`
}

// configKeys are the valid keys.
var configKeys = []string{"exempt", "account", "as", "commands", "patterns", "exempt_keys", "key", "command", "from",
	"accept", "broker", "proxy", "metrics", "pool", "name", "chain", "token_command", "address", "key_type",
	"account_uids", "first", "last", "keep_sudoers", "any_command"}

// readConfig reads host.yaml, which may be missing. It rejects unknown or repeated keys, invalid account names, and
// exempt sudo commands that are not spelled out exactly. Errors name the file and the line.
func readConfig(path string) (config, error) {
	data, err := bounded.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return config{}, nil
	}
	if err != nil {
		return config{}, err
	}
	return parseConfig(path, data)
}

func parseConfig(path string, data []byte) (config, error) {
	var w configYAML
	if err := yamlfile.Decode(path, data, configKeys, &w); err != nil {
		return config{}, err
	}
	return w.config(path, data)
}

// config validates the decoded host.yaml and converts it to a config. path and data are used only to put the file name
// and line number in errors.
func (w configYAML) config(path string, data []byte) (config, error) {
	at := func(setting ...any) string { return yamlfile.Locate(path, data, setting...) }
	c := config{Broker: w.Broker, Proxy: w.Proxy, Metrics: w.Metrics}
	if _, err := proxyurl.Parse(w.Proxy); w.Proxy != "" && err != nil {
		return config{}, fmt.Errorf("%s: %w", at("proxy"), err)
	}
	var err error
	if c.Pool, err = w.Pool.settings(); err != nil {
		return config{}, fmt.Errorf("%s: pool: %w", at("pool"), err)
	}
	if uids := w.AccountUIDs; uids != nil {
		if c.AccountUIDs, err = accounts.NewUIDRange(uids.First, uids.Last); err != nil {
			return config{}, fmt.Errorf("%s: account_uids: %w", at("account_uids"), err)
		}
	}

	for i, name := range w.Accept {
		if id, where, _ := strings.Cut(name, " "); id == "" || where == "" {
			return config{}, fmt.Errorf("%s: accept %q: expected \"ID WHERE\", exactly as pim-hostd doctor prints it",
				at("accept", i), name)
		}
		c.Accept = append(c.Accept, name)
	}

	for i, e := range w.Exempt {
		account, err := statement.ParseAccount(e.Account)
		if err != nil {
			return config{}, fmt.Errorf("%s: exempt %d: %w", at("exempt", i, "account"), i+1, err)
		}
		if account == policy.BreakglassAccount {
			return config{}, fmt.Errorf("%s: exempt %d: the account %s is reserved for break-glass custodians, who "+
				"need no exemption: remove this item",
				at("exempt", i, "account"), i+1, account)
		}
		if e.KeepSudoers && len(e.As)+len(e.Commands)+len(e.Patterns) > 0 {
			return config{}, fmt.Errorf("%s: exempt %s: keep_sudoers cannot be limited by as, commands or patterns: "+
				"remove one or the other", at("exempt", i, "keep_sudoers"), account)
		}
		if e.As == "" {
			e.As = "root"
		}
		as, err := statement.ParseAccount(e.As)
		if err != nil {
			return config{}, fmt.Errorf("%s: exempt %s: as: %w", at("exempt", i, "as"), account, err)
		}

		exempt := configfiles.Exempt{Account: account, As: as, KeepsSudoers: e.KeepSudoers}
		for j, text := range e.Commands {
			command, err := policy.ParseCommand(text)
			if _, notPattern := policy.ParsePattern(text); notPattern == nil {
				err = fmt.Errorf("command %q has a wildcard: list it under patterns", text)
			}
			if err != nil {
				return config{}, fmt.Errorf("%s: exempt %s: %w", at("exempt", i, "commands", j), account, err)
			}
			exempt.Commands = append(exempt.Commands, command)
		}
		for j, text := range e.Patterns {
			pattern, err := policy.ParsePattern(text)
			if err != nil {
				return config{}, fmt.Errorf("%s: exempt %s: %w", at("exempt", i, "patterns", j), account, err)
			}
			exempt.Patterns = append(exempt.Patterns, pattern)
		}
		c.Exempt = append(c.Exempt, exempt)
	}

	for i, e := range w.ExemptKeys {
		key, err := policy.ParseExemptKey(e.Account, e.Key, e.Command, e.From, e.AnyCommand)
		if err != nil {
			return config{}, fmt.Errorf("%s: exempt_keys %d: %w", at("exempt_keys", i), i+1, err)
		}
		if slices.ContainsFunc(c.ExemptKeys, func(k policy.ExemptKey) bool { return k.Account == key.Account && k.Key == key.Key }) {
			return config{}, fmt.Errorf("%s: exempt_keys %d: this key is listed twice for %s: use a separate key for "+
				"each command",
				at("exempt_keys", i), i+1, key.Account)
		}
		c.ExemptKeys = append(c.ExemptKeys, key)
	}
	return c, nil
}
