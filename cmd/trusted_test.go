package cmd

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// trustedPage is the auditors' page. The first column of its tables is the list of trusted code.
const trustedPage = "../packaging/doc/dev/trusted-code.md"

// TestTrustedCodeIsReadFromFilesThatExist checks the column "start at".
func TestTrustedCodeIsReadFromFilesThatExist(t *testing.T) {
	page, err := os.ReadFile(trustedPage)
	rows := regexp.MustCompile("(?m)^\\| `([^`]+)` \\|[^|]+\\| `([^`]+)` \\|").FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 {
		t.Fatalf("%s names no file: %v", trustedPage, err)
	}
	for _, row := range rows {
		if _, err := os.Stat("../" + row[1] + "/" + row[2]); err != nil {
			t.Error(err)
		}
	}
}

// TestTrustedCodeImportsOnlyTrustedCode lets an auditor stop reading at the end of the list.
func TestTrustedCodeImportsOnlyTrustedCode(t *testing.T) {
	page, err := os.ReadFile(trustedPage)
	if err != nil {
		t.Fatal(err)
	}
	var ours, libraries []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(row[1], ".") {
			libraries = append(libraries, row[1]+"/...")
		} else {
			ours = append(ours, row[1])
		}
	}
	if !slices.Contains(ours, "broker") || !slices.Contains(ours, "pam/agent") {
		t.Fatalf("%s lists only %v", trustedPage, ours)
	}
	all := listPackages(t)
	isOurs := func(path string) bool {
		return slices.ContainsFunc(all, func(p listedPackage) bool { return p.path == path })
	}
	for _, p := range all {
		if !slices.Contains(ours, p.path) {
			continue
		}
		for _, used := range p.imports {
			isLibrary := strings.Contains(used, ".")
			if isOurs(used) && !slices.Contains(ours, used) || isLibrary && !matches(libraries, used) {
				t.Errorf("%s imports %s, which %s does not list: declare an interface, and connect it in wire.go", p.path, used, trustedPage)
			}
		}
	}
}
