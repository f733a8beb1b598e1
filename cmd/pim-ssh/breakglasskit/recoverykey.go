package breakglasskit

import (
	"context"
	"path/filepath"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// RecoveryKeyFile is the name of the file, next to policy.yaml, that holds the key of the first policy's only
// custodian.
const RecoveryKeyFile = "recovery-key"

// FindRecoveryKey returns the path of the key that pim-ssh init wrote, if it is still there and still a custodian's.
// It fails if the file is there but cannot be read, because it may then be that key.
func FindRecoveryKey(ctx context.Context, env *cli.Env, current *policy.Breakglass) (string, error) {
	dir, err := env.ConfigDir()
	path := filepath.Join(dir, RecoveryKeyFile)
	if err != nil || !filecheck.Exists(path) {
		return "", nil
	}
	file, err := keys.OpenFile(ctx, env.Term, path)
	if err != nil {
		return "", err
	}
	if _, isCustodian := current.Custodian(file.Key); !isCustodian {
		return "", nil
	}
	return path, nil
}
