package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/server/notify"
	"pim-ssh/cmd/internal/program"
)

const (
	dropInDir = "/etc/systemd/system/pim-brokerd.service.d"
	maxURL    = 8 << 10
)

var (
	destinationName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}$`) // the name is also used in file names
	hasNotifyKey    = regexp.MustCompile(`(?m)^["']?notify["']? *:`)
)

func addNotifyCommand(flags *flag.FlagSet) program.Action {
	mentions := map[string]string{}
	flags.Func("mention", "mention users in Slack or Mattermost, as a comma-separated list of `USER=ID`", func(list string) error {
		for pair := range strings.SplitSeq(list, ",") {
			user, id, _ := strings.Cut(pair, "=") // an empty ID is refused later
			mentions[user] = id
		}
		return nil
	})
	quiet := flags.Bool("quiet", false, "leave out routine alerts, and the outcomes of single commands")
	return func(ctx context.Context, args []string) error {
		return addNotify(ctx, args[0], args[1], mentions, *quiet)
	}
}

func addNotify(ctx context.Context, name, url string, mentions map[string]string, quiet bool) error {
	if !destinationName.MatchString(name) {
		return program.Usagef("invalid name %.40q: use lower-case letters, digits and hyphens, as in approvers", name)
	}
	if url == "-" {
		url, _ = bufio.NewReader(io.LimitReader(os.Stdin, maxURL)).ReadString('\n') // an empty URL is refused below
	}

	if err := writeDestination(configFile, dropInDir, name, strings.TrimSpace(url), mentions, quiet); err != nil {
		return err
	}

	for _, command := range [][]string{{"daemon-reload"}, {"try-restart", "pim-brokerd"}} {
		if out, err := exec.CommandContext(ctx, "systemctl", command...).CombinedOutput(); err != nil {
			return fmt.Errorf("the destination is saved, but systemctl %s failed (%w): %s; see: journalctl -u pim-brokerd",
				strings.Join(command, " "), err, strings.TrimSpace(string(out)))
		}
	}

	fmt.Fprintf(os.Stderr, "added %s to %s. Repeat this on the other brokers. Then, on your own computer, run:\n", name, configFile)
	fmt.Fprintln(stdout, "pim-ssh alerts notify test")
	return nil
}

// writeDestination adds a notification destination. It saves the URL as a systemd credential, and refers to that
// credential in broker.yaml. Calling it again with the same name replaces only the URL.
//
// Each file is written before any file that refers to it, so the broker can still start if this is interrupted.
func writeDestination(settingsFile, dropIns, name, url string, mentions map[string]string, quiet bool) error {
	credential := "notify-" + name
	if url == "" {
		return program.Usagef("the URL is empty")
	}
	address := notify.Destination{Name: name, URL: url, Mentions: mentions}
	if checked, _ := notify.Check([]notify.Destination{address}, nil, ""); checked[0].Err != nil {
		return fmt.Errorf("nothing was changed: %w; for other kinds of destination, see broker.yaml(5)", checked[0].Err)
	}

	if target, err := filepath.EvalSymlinks(settingsFile); err == nil {
		settingsFile = target
	}
	settings, err := withDestination(settingsFile, credential, address, quiet)
	if err != nil {
		return err
	}
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(settingsFile); err == nil {
		mode = info.Mode().Perm()
	}

	secretFile := filepath.Join(filepath.Dir(settingsFile), credential+".url")
	if err := errors.Join(os.MkdirAll(filepath.Dir(secretFile), 0o755), os.MkdirAll(dropIns, 0o755)); err != nil {
		return err
	}
	if err := atomicfile.Write(secretFile, []byte(url+"\n"), 0o600); err != nil {
		return err
	}
	unit := fmt.Appendf(nil, "[Service]\nLoadCredential=%s:%s\n", credential, secretFile)
	if err := atomicfile.Write(filepath.Join(dropIns, credential+".conf"), unit, 0o644); err != nil {
		return err
	}
	return atomicfile.Write(settingsFile, settings, mode)
}

// withDestination returns the text of broker.yaml with one more destination. Its comments and layout stay.
func withDestination(path, credential string, address notify.Destination, quiet bool) ([]byte, error) {
	name := address.Name
	text, err := bounded.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	c, err := parseConfig(path, text)
	if err != nil {
		return nil, err
	}

	at := slices.IndexFunc(c.Notify, func(a notify.Destination) bool { return a.Name == name })
	if at >= 0 && c.Notify[at].URLCredential == credential {
		if len(address.Mentions) > 0 && !maps.Equal(address.Mentions, c.Notify[at].Mentions) {
			return nil, fmt.Errorf("%s already exists: change its mentions in %s, and restart pim-brokerd", name, path)
		}
		if quiet && !slices.Contains(c.Notify[at].Events, "open_alerts") {
			return nil, fmt.Errorf("%s already exists: set its events to [requests, outcomes, open_alerts] in %s, and "+
				"restart pim-brokerd", name, path)
		}
		return text, nil
	}
	if at >= 0 || slices.ContainsFunc(c.Feed, func(f notify.SIEMExport) bool { return f.Name == name }) {
		return nil, fmt.Errorf("%s already has another destination named %s; choose another name", path, name)
	}

	options := ""
	switch isPager := notify.IsPager(address.URL); {
	case isPager && quiet:
		options = ", events: [open_alerts], severity: critical"
	case isPager:
		options = ", events: [alerts], severity: critical"
	case quiet:
		options = ", events: [requests, outcomes, open_alerts]"
	}
	var pairs []string
	for _, user := range lists.SortedKeys(address.Mentions) {
		pairs = append(pairs, policyfile.Word(user)+": "+policyfile.Word(address.Mentions[user]))
	}
	if len(pairs) > 0 {
		options += ", mentions: {" + strings.Join(pairs, ", ") + "}"
	}
	item := fmt.Sprintf("{name: %s, url_credential: %s%s}", policyfile.Word(name), credential, options)

	if hasNotifyKey.Match(text) {
		editor := policyfile.NewEditor(path, text)
		editor.Append(item, "notify")
		text, err = editor.Text()
	} else {
		text = []byte(strings.TrimPrefix(strings.TrimSuffix(string(text), "\n")+"\nnotify:\n  - "+item+"\n", "\n"))
	}

	if err == nil {
		_, err = parseConfig(path, text)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot add the destination, so nothing was changed; use an editor: %w", err)
	}
	return text, nil
}
