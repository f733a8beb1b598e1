package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// restoredFile holds the hash of the signed message that authorised this broker's last restore.
const restoredFile = "restored"

// checkEpochIsNew refuses a restore unless its epoch is higher than any that this broker has used. The epoch is a
// number that each restore from backup increases. Repeating the last restore is allowed.
//
// An operator can choose too low a number by mistake, because an old backup does not show later restores. Hosts would
// refuse a lower epoch, and a reused epoch would look to auditors like a fork of the audit log.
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

// newestEpoch returns the highest epoch (a number that each restore increases) that this broker has used. It searches
// the current audit log directory, and those that earlier restores moved aside.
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
