package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/server/notify"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/exporter"
)

// Default paths and listen address.
const (
	configFile    = "/etc/pim-ssh/broker.yaml"
	brokerDir     = "/var/lib/pim-ssh/broker"
	defaultListen = ":7443"
)

// Files in a broker's directory, in addition to those of package storage.
const (
	nameFile     = "name"
	identityFile = "identity"
	caFile       = "ca"
	logFile      = "log"
	auditLogDir  = "record"
	historyFile  = "history"
	cursorsFile  = "deliveries.json"
)

// config is /etc/pim-ssh/broker.yaml; broker.yaml(5) describes it. The file is optional, and so
// is everything in it.
type config struct {
	Name   statement.BrokerName `yaml:"name"`   // the broker's name in the policy; default: the name saved by init
	Listen string               `yaml:"listen"` // host:port
	Dir    string               `yaml:"dir"`
	// CA is the location of the SSH CA's private key: a file path, or agent:SOCKET#SHA256:… for an ssh-agent. The
	// default is the file that `pim-brokerd init` created.
	CA string `yaml:"ca"`
	// Log is the location of the key that signs the audit log's checkpoints. It has the same format as the CA field.
	Log string `yaml:"log"`

	Notify  []notify.Destination `yaml:"notify"`
	Feed    []notify.SIEMExport  `yaml:"feed"`
	Metrics exporter.Config      `yaml:"metrics"`

	Recordings recordingstore.Limits `yaml:"recordings"`
}

// settingNames returns the YAML keys of a settings struct. Nested keys are joined with a dot: "metrics",
// "metrics.listen".
func settingNames(t reflect.Type) (names []string) {
	if t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}

	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if name != "" {
			names = append(names, name)
		}
		for _, inner := range settingNames(field.Type) {
			names = append(names, strings.TrimPrefix(name+"."+inner, "."))
		}
	}
	return names
}

// readConfig reads the given settings file, which must exist. Given "", it reads the default file, which is optional.
// An unknown or duplicate key is an error with file, line and column.
func readConfig(named string) (config, error) {
	c, err := readFile(cmp.Or(named, configFile))
	if err != nil && (named != "" || !errors.Is(err, fs.ErrNotExist)) {
		return config{}, err
	}
	return c.withName()
}

// keyPlaces returns a config that says where the keys of the broker in dir are. It uses the settings file at path if
// that file exists and is for the same data directory. Otherwise it uses the default locations.
func keyPlaces(dir, path string) (config, error) {
	c, err := readFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return config{}, err
	}
	if filepath.Clean(cmp.Or(c.Dir, brokerDir)) != filepath.Clean(dir) {
		c = config{}
	}
	c.Dir = dir
	return c.withDefaults(), nil
}

// readFile reads a settings file, without defaults.
func readFile(path string) (config, error) {
	data, err := bounded.ReadFile(path)
	if err != nil {
		return config{}, err
	}
	return parseConfig(path, data)
}

// parseConfig parses the content of a settings file.
func parseConfig(path string, data []byte) (config, error) {
	var c config
	keys := settingNames(reflect.TypeFor[config]())
	for i, key := range keys {
		keys[i] = key[strings.LastIndex(key, ".")+1:]
	}
	return c, yamlfile.Decode(path, data, keys, &c)
}

// withDefaults fills in every default except the name.
func (c config) withDefaults() config {
	c.Dir = cmp.Or(c.Dir, brokerDir)
	c.Listen = cmp.Or(c.Listen, defaultListen)
	c.CA = cmp.Or(c.CA, filepath.Join(c.Dir, caFile))
	c.Log = cmp.Or(c.Log, filepath.Join(c.Dir, logFile))
	return c
}

// withName fills in the defaults and the name.
func (c config) withName() (config, error) {
	c = c.withDefaults()
	var err error
	if c.Name == "" {
		c.Name, err = readName(c.Dir)
	} else {
		_, err = statement.ParseBrokerName(string(c.Name))
	}
	return c, err
}

// readName returns the name that init wrote.
func readName(dir string) (statement.BrokerName, error) {
	data, err := os.ReadFile(filepath.Join(dir, nameFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%s has not been set up for a broker; run pim-brokerd setup, or pim-brokerd init", dir)
	}
	if err != nil {
		return "", err
	}
	return statement.ParseBrokerName(strings.TrimSuffix(string(data), "\n"))
}
