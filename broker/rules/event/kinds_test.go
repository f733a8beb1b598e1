package event

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestEveryDeclaredEventTypeIsRegisteredOnce(t *testing.T) {
	// An event embeds Header first, or has the fields of another event.
	declaration := regexp.MustCompile(`(?m)^type (\w+) (?:struct \{\s+)?(\w+)`)
	files, _ := filepath.Glob("*.go")
	var declared []broker.EventKind
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range declaration.FindAllSubmatch(source, -1) {
			base := broker.EventKind(match[2])
			if base == "Header" || structTypes()[base] != nil {
				declared = append(declared, broker.EventKind(match[1]))
			}
		}
	}
	slices.Sort(declared)
	if diff := cmp.Diff(declared, Kinds()); diff != "" {
		t.Errorf("-declared +listed in kinds.go:\n%s", diff)
	}
	if len(kinds) != len(Kinds()) {
		t.Error("kinds.go lists a type twice")
	}
}

// Field finds nothing if the name or the type differs, and the compiler cannot tell.
func TestCommonEventFieldsHaveConsistentNamesAndTypes(t *testing.T) {
	common := map[string][]string{
		"statement.Person":      {"Person", "Of"},
		"statement.HostName":    {"Host"},
		"broker.RequestID":      {"Request"},
		"broker.GrantID":        {"Grant"},
		"broker.ProposerChecks": {"Checks"},
		"statement.Proof":       {"Proof"},
		"*statement.Proof":      {"Proof"},
	}
	isCommonName := map[string]bool{}
	for _, names := range common {
		for _, name := range names {
			isCommonName[name] = true
		}
	}
	exceptions := []string{"GrantOpened.Grant", "PolicyAdopted.StoppedBy"}
	for kind, structType := range structTypes() {
		for _, field := range reflect.VisibleFields(structType) {
			names, isCommonType := common[field.Type.String()]
			isRight := slices.Contains(names, field.Name) || slices.Contains(exceptions, string(kind)+"."+field.Name)
			if (isCommonType || isCommonName[field.Name]) && !isRight {
				t.Errorf("%s has the field %s %s: see the common fields in doc.go", kind, field.Name, field.Type)
			}
		}
	}
	for e, message := range kinds {
		_, hasProof := descriptionOf(e).fields["Proof"]
		if hasProof == (message == unsigned) {
			t.Errorf("%s is listed with the message %q; it has a Proof: %v", kindOf(e), message, hasProof)
		}
	}
}

func TestFieldAccessorsReturnZeroForNilEvent(t *testing.T) {
	_, isSigned := ProofOf(nil)
	if isSigned || HasPolicy(nil) || Field[statement.Person](nil, "Person") != "" {
		t.Error("found a field")
	}
}

func TestTheManualNamesEveryKindOfEvent(t *testing.T) {
	page, err := os.ReadFile("../../../packaging/doc/dev/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range Kinds() {
		if !bytes.Contains(page, []byte("`"+kind+"`")) {
			t.Errorf("dev/formats.md does not name %s", kind)
		}
	}
}
