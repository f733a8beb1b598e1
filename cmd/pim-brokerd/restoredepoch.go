package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// restoredFile holds the hash of the signed message that authorised this broker's last restore.
const restoredFile = "restored"

// checkEpochIsNew refuses a restore whose epoch this broker has published before, unless it is the same restore. An
// operator who signs from an older backup cannot know of that epoch. Hosts would refuse a lower number, and auditors
// would take the same number for a fork.
func checkEpochIsNew(dir string, proof statement.Proof, epoch uint64) error {
	newest := newestEpoch(dir)
	last, err := os.ReadFile(filepath.Join(dir, restoredFile))
	another := err == nil && strings.TrimSpace(string(last)) != proof.Hash().String()
	if epoch > newest || (epoch == newest && !another) {
		return nil
	}
	return fmt.Errorf("this restore starts epoch %d, but this broker has already been in epoch %d; sign it again: "+
		"pim-ssh cluster restore BACKUP --epoch %d", epoch, newest, newest+1)
}

// newestEpoch returns the highest epoch in this broker's audit log directories, including those that were moved aside.
func newestEpoch(dir string) (newest uint64) {
	published, _ := fs.Glob(os.DirFS(dir), auditLogDir+"*/epoch-*") // the pattern is well formed
	for _, name := range published {
		epoch, _ := strconv.ParseUint(strings.TrimPrefix(path.Base(name), "epoch-"), 10, 32)
		newest = max(newest, epoch)
	}
	return newest
}

func noteRestore(dir string, proof statement.Proof) error {
	return atomicfile.Write(filepath.Join(dir, restoredFile), []byte(proof.Hash().String()+"\n"), 0o600)
}
