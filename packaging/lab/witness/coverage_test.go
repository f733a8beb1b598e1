package witness

import (
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/commands/audit"
)

// wantCovered checks that the driver exercises each name, or else that reasons explains why it need not. reasons maps
// each explanation to a space-separated list of names. It also fails for explanations that are no longer needed.
func wantCovered(t *testing.T, names []string, isDriven func(string) bool, reasons map[string]string) {
	t.Helper()
	var excused []string
	for _, list := range reasons {
		excused = append(excused, strings.Fields(list)...)
	}
	for _, name := range names {
		if !isDriven(name) && !slices.Contains(excused, name) {
			t.Errorf("the driver does not exercise %s: add it to the driver, or explain in this test why that is not needed", name)
		}
	}
	for _, name := range excused {
		if isDriven(name) || !slices.Contains(names, name) {
			t.Errorf("the driver now exercises %s, or it no longer exists: remove its explanation from this test", name)
		}
	}
}

func TestRandomAuditTestCoversOrExemptsEveryEventKind(t *testing.T) {
	wantCovered(t, text.Strings(event.Kinds()), func(kind string) bool { return slices.Contains(Events, kind) }, map[string]string{
		"no grant follows":                                      "StatementRefused RefusalsSummed",
		"the grant's window stays as it was":                    "GrantStarted GrantAlerted",
		"only the adopted revision counts":                      "PolicyAnnounced PolicyForked RevisionProposed RevisionSigned RevisionDeclined",
		"it only comments on access":                            "GrantReviewed EntryReviewed DrillAnnounced RenewalAsked EligibilityReviewed AlertsAcknowledged",
		"it only decides who can get a grant":                   "FactorEnrolled FactorReset FactorsResealed ProviderKeysChanged SubjectBlocked SubjectUnblocked",
		"it concerns only the brokers":                          "BrokerAdded BrokerRemoved RulesRaised DiskFilling NotifyTested",
		"it takes a pool; see TestHostPoolsGuideWorksAsWritten": "HostRenewed HostDropped",
		"it takes months; see TestSimulatedCompanyStaysConsistentThroughAYearOfRandomOperations": "RecordArchived",
		"totals are never called verified": "BudgetSpent",
	})
}

func TestRandomAuditTestAccountsForEveryFlagOfTheAuditGrantsCommand(t *testing.T) {
	grants, _, err := audit.Command(new(cli.Env)).Find([]string{"grants"})
	if err != nil {
		t.Fatal(err)
	}
	var flags []string
	grants.Flags().VisitAll(func(f *pflag.Flag) { flags = append(flags, "--"+f.Name) })

	asked := strings.Fields(question{user: "u", role: "r", host: "h", account: "a", all: true, noIndex: true}.flags())
	wantCovered(t, flags, func(flag string) bool { return slices.Contains(asked, flag) }, map[string]string{
		"it only shapes the output":     "--format --out --with-verdict --require-complete",
		"it says where the log is read": "--dir --archive",
	})
}

func TestRandomAuditTestCoversOrExemptsEveryRoleSetting(t *testing.T) {
	file, err := os.ReadFile("policy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var fields []string
	for field := range reflect.TypeFor[policy.Role]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		fields = append(fields, name)
	}

	wantCovered(t, fields, func(field string) bool { return strings.Contains(string(file), "\n    "+field+":") }, map[string]string{
		"it only decides who gets a grant, and when": "default dated active and fallback factors reason_least approver_reason " +
			"ticket budget hours networks hook review trusts sign_in passkeys commands_only",
		"it only ends a grant sooner":                        "offline on_finding on_alert",
		"it gives nothing on a host":                         "admin description expect_changes root_equivalent",
		"sshd logs it as a login with a grant's certificate": "permit own_account",
	})
}

func TestWitnessPackageImportsNoProductCode(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps").Output()
	if err != nil {
		t.Fatal(err)
	}
	for path := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(path, "pim-ssh/") && !strings.HasPrefix(path, "pim-ssh/packaging/") {
			t.Errorf("the driver depends on %s", path)
		}
	}
}
