//go:build slow

package scripts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// accessState is a script that puts alice's access to h3 into one state. It sets $ID to the ID of her request.
type accessState struct {
	script    string
	isPending bool
	isOffline bool
}

const (
	requested   = "as alice\nexec pim-ssh request fleet@site=fra --why INC-1 --no-wait\nfirstline ID\n"
	bobApproves = "as bob\nexec pim-ssh approve $ID --yes\n"
	approved    = bobApproves + "as carol\nexec pim-ssh approve $ID --yes\n" + hostAllows
	hostAllows  = "host sync\nhost allows alice\n"
)

var accessStates = map[string]accessState{
	"pending":         {script: requested, isPending: true},
	"partly-approved": {script: requested + bobApproves, isPending: true},
	"planned":         {script: strings.Replace(requested, "--why", "--at +1h --why", 1) + approved},
	"active":          {script: requested + approved},
	"extended-twice": {script: `as alice
exec pim-ssh request quick@h3 --for 25s --why INC-1 --no-wait
firstline ID
exec pim-ssh extend $ID --for 1h --why more --no-wait
exec pim-ssh extend $ID --for 1h --why more --no-wait
waitexpired $ID
` + hostAllows},
	"host-offline": {script: requested + approved + "host disconnect\n", isOffline: true},
	"host-relabelled": {script: requested + approved + `host disconnect
as dave
exec pim-ssh host label h3 site=ber --yes --allow-unreadable
host reconnect
host sync
`},
	"just-restored": {script: "agekey KEY age.key\nexec pim-ssh cluster backup backup --to $KEY\n" + requested + approved + `broker stop
as dave
exec pim-ssh cluster restore backup --identity age.key --why fire --yes --out epoch
exec $BROKERD quarantine --dir $DEV/broker
exec $BROKERD restore epoch --dir $DEV/broker
broker
nextsecond
host sync
! host allows alice
` + requested + approved},
}

// wayToEnd is one way to end access: a script that ends it, and optionally one that undoes the action afterwards.
type wayToEnd struct {
	script    string
	ifGranted string // if set, it replaces script once the request has been granted
	undo      string
}

var waysToEnd = map[string]wayToEnd{
	"deny": {script: "as bob\nexec pim-ssh deny $ID --yes\n", ifGranted: `as dave
exits 7 pim-ssh deny $ID --yes
stderr 'until 20\d\d-'
cp stderr said
exec sh -c '$(grep -m1 -o "pim-ssh revoke g-[a-z2-7]*" said || echo false) --no-wait'
`},
	"cancel": {script: "as alice\nexec pim-ssh cancel $ID --no-wait\n"},
	"revoke": {script: "as dave\nexec pim-ssh revoke $ID --no-wait\n"},
	"block":  {script: "as dave\nexec pim-ssh block alice --why left\n", undo: "exec pim-ssh unblock alice --why back\n"},
	"policy": {script: `as dave
exec sh -c 'pim-ssh policy show >before.yaml; sed "s/eligible: [[]\"*alice\"*]/eligible: [erin]/" before.yaml >after.yaml'
exec pim-ssh policy propose after.yaml --yes --allow-unreadable
`, undo: "exec sh -c 'pim-ssh policy propose before.yaml --yes --if-revision $(pim-ssh policy show --replace --out now.yaml)'\n"},
	"remove-host": {script: "as dave\nexec pim-ssh host remove h3 --why gone --yes\n"},
}

// revival is a script that tries to bring the ended access back. Its commands are allowed to fail.
const revival = `exec sh -c 'pim-ssh host label h3 site=fra --yes --allow-unreadable; true'
as bob
exec sh -c 'pim-ssh approve $ID --yes; true'
as carol
exec sh -c 'pim-ssh approve $ID --yes; true'
`

const endTableRoles = `-- roles.yaml --
  fleet: {hosts: any, accounts: [root], eligible: [alice], approvals: {count: 2, from: [approvers]}, by_label: true, longest: 1h}
  quick: {hosts: any, accounts: [root], eligible: [alice], approvals: none, plain_key: true, longest: 1h}
  sync: {hosts: any, accounts: [root], eligible: [gwen], approvals: none, plain_key: true, longest: 1h}
`

// Each way to end access meets each state, with the real CLI, broker and host's ledger. The access must end and stay
// ended. Where it cannot end at once, the command must say until when it can last.
func TestEveryWayToEndAccessWorksInEveryState(t *testing.T) {
	dir := t.TempDir()
	var files []string
	for stateName, state := range accessStates {
		for wayName, way := range waysToEnd {
			script := "broker\nas dave\nrevise roles.yaml\nhost start\n" + state.script
			if way.ifGranted != "" && !state.isPending {
				way.script = way.ifGranted
			}
			script += way.script
			if state.isOffline {
				script += "stderr '(run|continue)( there)? until 20\\d\\d-'\nhost allows alice\n"
			} else {
				script += "host sync\n! host allows alice\n"
			}
			script += "as dave\n" + way.undo + revival
			if state.isOffline {
				script += "host reconnect\n"
			}
			script += "host sync\n! host allows alice\n" + endTableRoles
			file := filepath.Join(dir, wayName+"-"+stateName+".txt")
			if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
	}
	runScripts(t, files)
}
