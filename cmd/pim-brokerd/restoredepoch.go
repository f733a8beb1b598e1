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

// checkEpochIsNew refuses a restore unless its epoch number is higher than any that this broker has used. Repeating the
// last restore is allowed.
//
// Each restore starts a new epoch, but an old backup does not tell the operator which numbers were used after it. Hosts
// would refuse a lower number, and a reused number would look to auditors like a fork of the audit log.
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
