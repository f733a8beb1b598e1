package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func manual(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../packaging/man/" + page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestManualNamesEveryCommandAndFlag(t *testing.T) {
	synopsis, _, _ := strings.Cut(manual(t, "pim-brokerd.8"), ".Sh DESCRIPTION")
	commands := allMatches(synopsis, `(?m)^\.Cm ([a-z]+)`)
	if want := allMatches(usage, `(?m)^  pim-brokerd ([a-z]+)`); !slices.Equal(commands, want) {
		t.Errorf("the manual names %v, usage %v", commands, want)
	}
	flags := allMatches(synopsis, `Fl -([a-z]+)`)
	if want := allMatches(usage, `--([a-z]+)`); !slices.Equal(slices.DeleteFunc(flags, func(f string) bool {
		return f == "help"
	}), want) {
		t.Errorf("the manual names the flags %v, usage %v", flags, want)
	}
}

func TestManualDescribesEverySettingOnce(t *testing.T) {
	parents := map[string][]string{"SETTINGS": {""}, "ADDRESSES": {"notify.", "feed."}, "NOTIFY": {"notify."},
		"FEED": {"feed."}, "METRICS": {"metrics."}, "RECORDINGS": {"recordings."}}
	var listed []string
	section, depth := "", 0
	for line := range strings.Lines(manual(t, "broker.yaml.5")) {
		switch macro, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case macro == ".Sh":
			section = rest
		case macro == ".Bl":
			depth++
		case macro == ".El":
			depth--
		case macro == ".It" && depth == 1: // deeper lists have values
			for key := range strings.SplitSeq(strings.TrimPrefix(rest, "Cm "), " , ") {
				for _, parent := range parents[section] {
					listed = append(listed, parent+key)
				}
			}
		}
	}
	slices.Sort(listed)
	want := slices.Sorted(slices.Values(settingNames(reflect.TypeFor[config]())))
	if diff := cmp.Diff(want, listed); diff != "" || !slices.Contains(want, "feed.url") {
		t.Errorf("broker.yaml(5) differs from the settings (-code +manual):\n%s", diff)
	}
}

// The names come from the source of all programs, because a scrape lacks the metrics that have no value yet.
func TestManualListsEveryMetricOnce(t *testing.T) {
	var source []byte
	for _, dir := range []string{"broker", "cluster", "cmd", "pam"} {
		err := filepath.WalkDir("../../"+dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			source = append(source, text...)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	var listed []string
	for _, item := range regexp.MustCompile(`(?m)^\.It Li (pim_\w+)`).FindAllStringSubmatch(manual(t, "pim-ssh-alerts.7"), -1) {
		listed = append(listed, item[1])
	}
	slices.Sort(listed)
	if diff := cmp.Diff(allMatches(string(source), `"(pim_(?:broker|host|uplink|process)_\w+)"`), listed); diff != "" {
		t.Errorf("pim-ssh-alerts(7) differs from the metrics (-code +manual):\n%s", diff)
	}
}

// allMatches are the pattern's matches, sorted, each once.
func allMatches(text, pattern string) []string {
	var all []string
	for _, found := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, found[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}
