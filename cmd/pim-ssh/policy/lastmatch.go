package policy

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// lastMatch is what this computer remembers about one policy.yaml. A file that equals an older revision may be outdated,
// or its owner may have undone a later change. The content alone cannot tell these apart.
type lastMatch struct {
	Policy statement.PolicyRef `json:"policy,omitzero"` // the revision that the file last matched
	// Kept is the hash of the text that an edit wrote to a file that had gone back. That text matches no revision.
	Kept statement.Hash `json:"kept,omitzero"`
}

func lastMatchPath(env *cli.Env, path string) (string, error) {
	dir, err := env.StateDir()
	path, _ = filepath.Abs(path) // fails only without a working directory
	path = cli.FollowLinks(path)
	return filepath.Join(dir, fmt.Sprintf("policy-file-%.8x", sha256.Sum256([]byte(path)))), err
}

// save ignores errors. Without a record, the file counts as outdated, and an edit says so before it is signed.
func (m lastMatch) save(env *cli.Env, path string) {
	data, _ := json.Marshal(m)
	if record, err := lastMatchPath(env, path); err == nil {
		_ = atomicfile.WriteNoDirSync(record, data, 0o600)
	}
}

// recall sets s.matched and s.wentBack from the record of the file, if there is one.
func (s *source) recall(env *cli.Env, chain policy.Chain) {
	var m lastMatch
	record, _ := lastMatchPath(env, s.path)
	data, _ := os.ReadFile(record)
	if json.Unmarshal(data, &m) != nil || chain.Place(m.Policy) != policy.Known {
		return // there is no record, or its revision never took effect
	}

	s.matched = m.Policy
	if nearest, distance := nearestRevision(chain, s.Next(chain, 0)); distance == 0 {
		s.wentBack = nearest.Revision < m.Policy.Revision
	} else {
		s.wentBack = m.Kept == sha256.Sum256(s.text)
	}
}

// rememberMatch records the revision that the file equals, unless it has matched a later one.
func (s source) rememberMatch(c *cli.Connection) {
	chain := c.Chain()
	s.recall(c.Env, chain)
	if nearest, distance := nearestRevision(chain, s.Next(chain, 0)); distance == 0 && !s.wentBack {
		lastMatch{Policy: chain.Until(nearest.Revision).Ref()}.save(c.Env, s.path)
	}
}
