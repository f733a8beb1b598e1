//go:build root

package storage

import (
	"os"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest/mounttest"
)

// Only the agent keeps changes in memory. Every other program must learn that nothing was saved.
func TestWritesToAReadOnlyDiskFail(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	d := brokertest.NewWithPools(t, nil)
	disk := mounttest.NewDisk(t, 1)
	one := withOperators(t, d.Deployment, "dave", "gwen")
	two := withOperators(t, d.Deployment, "dave", "bob")
	dossier := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	dossier.Ended = &broker.Ended{How: broker.EndedByRevoke, At: brokertest.Now()}
	token := d.ByKey("app-1").File(t)
	original := enrolWith(t, token)
	enrolled := copyAgentDir(t, original, disk.Dir+"/enrolled")
	bare := openAgentDir(t, disk.Dir+"/bare")
	ended := copyAgentDir(t, original, disk.Dir+"/ended")
	forked := copyAgentDir(t, original, disk.Dir+"/forked")
	must(t, ended.PutDossier(dossier, nil), forked.PutPolicy(one), forked.PutJSON(two.Proofs()[1], PolicyDir, "9"))
	openAgentDir(t, disk.Dir+"/open")
	must(t, os.Chmod(disk.Dir+"/open", 0o777))
	disk.MakeReadOnly()

	openAgentDir(t, enrolled.dir) // the agent still starts
	_, openErr := NewAgentDir(disk.Dir+"/open", bare.log, time.Now)
	_, endedErr := ended.Load()
	_, forkedErr := forked.Load()
	for name, err := range map[string]error{
		"a time":                    bare.PutTime(ContactFile, 1),
		"a number":                  bare.PutNumber(LogIndexFile, 1),
		"a grant proof":             bare.PutDossier(dossier, nil),
		"a tombstone":               bare.PutTombstone(dossier.Request.Hash(), Tombstone{}),
		"a policy":                  bare.PutPolicy(one),
		"the machine-id":            bare.CheckMachine(machineID),
		"the first newest revision": bare.CheckNewest(one),
		"a later newest revision":   enrolled.CheckNewest(one),
		"another token":             enrolled.ReplaceToken(token),
		"the directory's mode":      openErr,
		"an end that Load finds":    endedErr,
		"a fork that Load finds":    forkedErr,
	} {
		if err == nil {
			t.Errorf("%s counts as saved", name)
		}
	}
	must(t, enrolled.CheckNewest(d.Chain))
}
