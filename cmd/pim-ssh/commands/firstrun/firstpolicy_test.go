package firstrun

import (
	"crypto/rand"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policyfile"
)

func TestCommentedOutRolesInFirstPolicyTemplateAreValid(t *testing.T) {
	text := regexp.MustCompile(`(?m)^  # (  |[a-z]+:$)`).ReplaceAllString(template, "  $1")
	text = strings.NewReplacer("\npeople:\n", "\npeople:\n  colleague: {keys: [@other@]}\n", "@admin@", "dave", "@broker@", "b1", "@address@", "b1:7443").Replace(text)
	text = regexp.MustCompile(`@[a-z]+@`).ReplaceAllStringFunc(text, func(string) string {
		_, key, err := client.NewKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return policyfile.Word(key)
	})
	file, err := policyfile.Parse("policy.yaml", []byte(text))
	if err != nil || len(file.Document.Roles) != 4 {
		t.Errorf("%d roles, %v", len(file.Document.Roles), err)
	}
}
