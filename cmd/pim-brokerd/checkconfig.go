package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/server/notify"
	"pim-ssh/certs/signer"
	"pim-ssh/cmd/internal/program"
)

// checkConfig is the command check-config. It only reads files.
func checkConfig(_ context.Context, args []string) error {
	path := configFile
	if len(args) > 0 {
		path = args[0]
	}
	data, err := bounded.ReadFile(path)
	if len(args) == 0 && errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(stdout, path, "does not exist, so the broker uses the default settings")
		return nil
	}
	if err != nil {
		return err
	}

	c, err := parseConfig(path, data)
	if err != nil {
		return err
	}
	check := configCheck{path: path, data: data}
	check.settings(c, os.Getenv("CREDENTIALS_DIRECTORY"))

	for _, note := range check.notes {
		fmt.Fprintln(os.Stderr, note)
	}
	if len(check.mistakes) > 0 {
		return errors.Join(check.mistakes...)
	}
	fmt.Fprintln(stdout, path, "is valid")
	return nil
}

// configCheck collects what is wrong with the values in a settings file that is well-formed.
type configCheck struct {
	path     string
	data     []byte
	mistakes []error
	notes    []string // messages about settings that could not be checked
}

func (k *configCheck) settings(c config, credentials string) {
	k.report(program.CheckAddress(c.Listen), "listen")
	_, err := os.Stat(c.withDefaults().Dir)
	isSetUp := !errors.Is(err, fs.ErrNotExist)
	k.key("ca", c.CA, isSetUp)
	k.key("log", c.Log, isSetUp)
	addresses, feeds := notify.Check(c.Notify, c.Feed, credentials)
	k.destinations("notify", addresses)
	k.destinations("feed", feeds)
	k.report(c.Metrics.CheckTLS(), "metrics")
	k.report(program.CheckAddress(c.Metrics.Listen), "metrics", "listen")
}

// key checks an optional setting that gives the location of a private key. It never contacts an ssh-agent.
func (k *configCheck) key(setting, place string, isSetUp bool) {
	if agent, isAgent := strings.CutPrefix(place, "agent:"); isAgent {
		if socket, _, found := strings.Cut(agent, "#SHA256:"); !found || socket == "" {
			k.report(errors.New("expected agent:SOCKET#SHA256:FINGERPRINT"), setting)
		}
		return
	}
	if place == "" {
		return
	}
	if _, err := signer.Open(place); errors.Is(err, fs.ErrNotExist) && !isSetUp {
		k.note("the key was not checked, because pim-brokerd init has not been run here", setting)
	} else {
		k.report(err, setting)
	}
}

func (k *configCheck) destinations(setting string, results []notify.Checked) {
	for i, result := range results {
		k.report(result.Err, setting, i)
		if result.Partial && result.Err == nil {
			k.note("the URL and the systemd credentials were not checked; to check them, set CREDENTIALS_DIRECTORY",
				setting, i)
		}
	}
}

// report records err, unless it is nil, as a mistake in the setting at the given YAML path. If we are not root, a
// permission error becomes only a note, because the broker itself runs as root and can read the file.
func (k *configCheck) report(err error, keys ...any) {
	switch {
	case errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
		k.note(fmt.Sprintf("not checked (%v); run this command as root", err), keys...)
	case err != nil:
		k.mistakes = append(k.mistakes, fmt.Errorf("%s: %s: %w", yamlfile.Locate(k.path, k.data, keys...), keys[0], err))
	}
}

func (k *configCheck) note(message string, keys ...any) {
	k.notes = append(k.notes, fmt.Sprintf("%s: note: %s: %s", yamlfile.Locate(k.path, k.data, keys...), keys[0], message))
}
