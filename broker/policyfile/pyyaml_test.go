//go:build root && slow

package policyfile

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement/signtest"
)

// dumpWithPyYAML returns a file as PyYAML writes it, which is also what Ansible's to_yaml does.
func dumpWithPyYAML(t *testing.T, file, options string) string {
	t.Helper()
	cmd := exec.Command("/usr/bin/python3", "-Xutf8", "-c",
		"import sys, yaml; yaml.safe_dump(yaml.safe_load(sys.stdin), sys.stdout, "+options+")")
	cmd.Stdin = strings.NewReader(file)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("this test needs python3-yaml: %v\n%s", err, out)
	}
	return string(out)
}

func TestPolicyWrittenByPyYAMLCanBeReadAndEdited(t *testing.T) {
	doc, err := Read("policy.yaml", content(t, "testdata/good/every_field.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	key := regexp.MustCompile(`"(ssh-\w+ AAAA[^" ]+)"`)
	timestamp := regexp.MustCompile(` (\d{4}-\S+Z)`)
	for _, comment := range []string{"zoe@laptop", "Zoë's other laptop", "zoe's key: #2"} {
		plain := key.ReplaceAllString(Write(&doc), `"$1 `+comment+`"`)
		plain = timestamp.ReplaceAllString(plain, ` "$1"`) // in braces, PyYAML would give it a tag
		if !strings.Contains(plain, comment) {
			t.Fatal("no key has a comment")
		}
		files := map[string]string{"tabs": strings.ReplaceAll(dumpWithPyYAML(t, plain, "width=9999"), ":\n", ":\t# a\tb\n")}
		for _, options := range []string{"", "indent=4, allow_unicode=True", "explicit_start=True, explicit_end=True",
			"width=30, sort_keys=False", "default_flow_style=None"} {
			files[options] = dumpWithPyYAML(t, plain, options)
		}
		for name, file := range files {
			t.Run(comment+"/"+name, func(t *testing.T) {
				for _, edit := range []func(*Editor){func(*Editor) {}, func(e *Editor) { editEverySection(e, &doc) }} {
					if diff := cmp.Diff(readEdited(t, plain, edit), readEdited(t, file, edit), unindexed); diff != "" {
						t.Error(diff)
					}
				}
			})
		}
	}
}

func editEverySection(e *Editor, doc *policy.Document) {
	newKey := func(seed string) PublicKey { return PublicKey{Key: signtest.Public(signtest.Ed25519(seed))} }
	e.AddPerson("newcomer", "")
	e.AddKey("newcomer", newKey("first"))
	e.Join("newcomer", "everybody")
	e.AddKey("on", newKey("second"))
	e.RemoveKey("on", doc.People["on"].Keys[0])
	e.Set(Word(newKey("third").Key), "breakglass", "custodians", "safe-zrh")
	e.Remove("breakglass", "custodians", "_vault")
	e.Remove("console")
	e.Set("refuse", "console")
}

func readEdited(t *testing.T, file string, edit func(*Editor)) policy.Document {
	t.Helper()
	e := NewEditor("policy.yaml", []byte(file))
	edit(e)
	text, err := e.Text()
	if err != nil {
		t.Fatal(err)
	}
	doc, err := Read("policy.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	return doc
}
