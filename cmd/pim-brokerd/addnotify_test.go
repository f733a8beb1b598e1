package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const chatURL = "generic+https://chat.invalid/secret"

func TestAddingADestinationKeepsBrokerYAMLAndHidesTheURL(t *testing.T) {
	t.Parallel()
	const item = "{name: chat, url_credential: notify-chat}"
	for before, want := range map[string]string{
		"":                                "notify:\n  - " + item + "\n",
		"# ours\nlisten: \":1\"":          "# ours\nlisten: \":1\"\nnotify:\n  - " + item + "\n",
		"notify:\n- name: a # x\ndir: /x": "notify:\n- name: a # x\n- " + item + "\ndir: /x",
	} {
		dir := t.TempDir()
		settings := filepath.Join(dir, "broker.yaml")
		if err := os.WriteFile(settings, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := writeDestination(settings, dir, "chat", chatURL, nil, false); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := os.ReadFile(settings); string(got) != want {
			t.Errorf("broker.yaml is %q, want %q", got, want)
		}
		secret := filepath.Join(dir, "notify-chat.url")
		if info, err := os.Stat(secret); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the URL's file: %v, %v", info, err)
		}
		if unit, _ := os.ReadFile(filepath.Join(dir, "notify-chat.conf")); !strings.Contains(string(unit), "=notify-chat:"+secret) {
			t.Errorf("the unit has %q", unit)
		}
	}
}

func TestInvalidNewDestinationLeavesConfigUnchanged(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ settings, url string }{
		{"", ""},
		{"", "https://webhook.invalid/secret"},
		{"lisen: x\n", chatURL},
		{"feed: [{name: chat}]\n", chatURL},
		{"notify: [{name: chat}]\n", chatURL},
	} {
		dir := t.TempDir()
		settings := filepath.Join(dir, "broker.yaml")
		if err := os.WriteFile(settings, []byte(c.settings), 0o600); err != nil {
			t.Fatal(err)
		}
		err := writeDestination(settings, dir, "chat", c.url, nil, false)
		files, _ := os.ReadDir(dir)
		if after, _ := os.ReadFile(settings); err == nil || strings.Contains(err.Error(), "/secret") || len(files) != 1 ||
			string(after) != c.settings {
			t.Errorf("%+v: %v, %v", c, err, files)
		}
	}
}

func TestNewPagerDutyOrOpsgenieDestinationGetsOnlyCriticalAlerts(t *testing.T) {
	t.Parallel()
	key := strings.Repeat("a", 32)
	for _, url := range []string{key, "pagerduty://pager.invalid/" + key, "opsgenie://pager.invalid/" + key} {
		dir := t.TempDir()
		settings := filepath.Join(dir, "broker.yaml")
		if err := writeDestination(settings, dir, "pager", url, nil, false); err != nil {
			t.Fatal(err)
		}
		if got, _ := os.ReadFile(settings); !strings.Contains(string(got), "events: [alerts], severity: critical}") {
			t.Errorf("%s: broker.yaml is %q", url, got)
		}
	}
}

func TestDestinationAddedWithQuietFlagGetsOnlyOpenAlerts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	settings := filepath.Join(dir, "broker.yaml")
	const slack = "slack+https://chat.invalid/secret"
	if err := errors.Join(
		writeDestination(settings, dir, "chat", slack, map[string]string{"bob": "U012AB3CD"}, true),
		writeDestination(settings, dir, "chat", slack, nil, true),
		writeDestination(settings, dir, "chat", slack, nil, false),
		writeDestination(settings, dir, "pager", "pagerduty://pager.invalid/"+strings.Repeat("a", 32), nil, true),
		writeDestination(settings, dir, "loud", slack, nil, false),
	); err != nil {
		t.Fatal(err)
	}
	if err := writeDestination(settings, dir, "loud", slack, nil, true); err == nil || !strings.Contains(err.Error(), "set its events") {
		t.Errorf("--quiet for an existing destination: %v", err)
	}
	const want = `notify:
  - {name: chat, url_credential: notify-chat, events: [requests, outcomes, open_alerts], mentions: {bob: "U012AB3CD"}}
  - {name: pager, url_credential: notify-pager, events: [open_alerts], severity: critical}
  - {name: loud, url_credential: notify-loud}
`
	if got, _ := os.ReadFile(settings); string(got) != want {
		t.Errorf("broker.yaml is %s", got)
	}
}
