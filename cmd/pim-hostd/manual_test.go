package main

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestManualNamesEveryCommand checks that the manual has every command, and no others.
func TestManualNamesEveryCommand(t *testing.T) {
	text, err := os.ReadFile("../../packaging/man/pim-hostd.8")
	if err != nil {
		t.Fatal(err)
	}
	synopsis, _, _ := strings.Cut(string(text), ".Sh DESCRIPTION")
	documented, want := findNames(synopsis, `(?m)^\.Cm ([a-z]+)`), findNames(usage, `(?m)^  pim-hostd ([a-z]+)`)
	if !slices.Equal(documented, want) {
		t.Errorf("the manual names %v, usage %v", documented, want)
	}
}

// TestManualNamesEverySetting holds host.yaml(5) to the keys that the parser takes, and parses its example.
func TestManualNamesEverySetting(t *testing.T) {
	text, err := os.ReadFile("../../packaging/man/host.yaml.5")
	if err != nil {
		t.Fatal(err)
	}
	documented, want := findNames(string(text), `(?m)^\.It Cm (\w+)$`), yamlKeys(reflect.TypeFor[configYAML]())
	if want = slices.Compact(slices.Sorted(slices.Values(want))); !slices.Equal(documented, want) {
		t.Errorf("the manual names %v, the parser takes %v", documented, want)
	}
	example := findNames(string(text), `(?s)\.Bd [^\n]*\n(.*)\.Ed`)[0]
	if c, err := parseConfig("example", []byte(example)); err != nil || len(c.Exempt) == 0 {
		t.Errorf("the example: %+v, %v", c, err)
	}
}

// yamlKeys returns the keys of a type, at every depth.
func yamlKeys(of reflect.Type) (keys []string) {
	switch of.Kind() {
	case reflect.Slice, reflect.Pointer:
		return yamlKeys(of.Elem())
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(of) {
			keys = append(append(keys, field.Tag.Get("yaml")), yamlKeys(field.Type)...)
		}
	}
	return keys
}

// findNames returns the distinct matches of a pattern, sorted.
func findNames(text, pattern string) []string {
	var all []string
	for _, found := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, found[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}
