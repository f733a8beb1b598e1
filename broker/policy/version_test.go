package policy

import (
	"testing"

	"pim-ssh/broker/statement"
)

// A revision is signed in its MinVersion, so that must never change for a released feature.
func TestEachTopLevelPolicyKeyKeepsItsMinimumFormatVersion(t *testing.T) {
	one := map[CustodianName]statement.Key{"c1": key("c1")}
	for want, changes := range map[int]map[string]func(*Document){
		2: {"nothing": func(*Document) {}},
		4: {
			"console":            func(d *Document) { d.Console = ConsoleRefuses },
			"breakglass":         func(d *Document) { d.Breakglass = &Breakglass{Needed: 2} },
			"alerts":             func(d *Document) { d.Alerts = map[AlertRule]AlertSetting{"policy_change": {}} },
			"an unusual account": func(d *Document) { d.People["zed"] = PersonEntry{Account: "Zed@corp"} },
		},
		5: {
			"pins":             func(d *Document) { d.Pins = map[statement.Key][]Pin{key("old"): nil} },
			"issuers":          func(d *Document) { d.Issuers = map[statement.IssuerName]Issuer{"corp": {}} },
			"pools":            func(d *Document) { d.Pools = map[statement.PoolName]Pool{"web": {}} },
			"listed_keys_only": func(d *Document) { d.ListedKeysOnly = &ListedKeysOnly{} },
			"recordings":       func(d *Document) { d.Recordings = &Recordings{} },
			"page":             func(d *Document) { d.Page = "https://pim.example" },
			"archive":          func(d *Document) { d.Archive = &Archive{} },
			"daily_budget":     func(d *Document) { d.DailyBudget.Host = 1 },
		},
		7: {"host_addresses": func(d *Document) { d.HostAddresses = map[statement.HostName][]string{"db1": {"db"}} }},
		6: {
			"name":                   func(d *Document) { d.Name = "ours" },
			"host_labels":            func(d *Document) { d.HostLabels = []HostLabels{{}, {}} },
			"blockers":               func(d *Document) { d.Blockers = []statement.Person{"hr"} },
			"stewards.second_factor": func(d *Document) { d.Stewards.SecondFactor = SecurityKey },
			"operator_second_factor": func(d *Document) { d.OperatorSecondFactor = SecurityKey },
			"stewards.delay":         func(d *Document) { d.Stewards.Delay = 1 },
			"one custodian":          func(d *Document) { d.Breakglass = &Breakglass{Needed: 1, Custodians: one} },
			"a dotted name":          func(d *Document) { d.People["a.b"] = person("ab") },
		},
	} {
		for name, change := range changes {
			doc := example()
			doc.Roles = nil
			change(&doc)
			if got := doc.MinVersion(); got != want {
				t.Errorf("%s: version %d, want %d", name, got, want)
			}
		}
	}
}
