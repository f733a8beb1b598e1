package policyedit

import (
	"crypto/sha256"
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// LastMatch is what this computer remembers about one policy.yaml. A file that equals an older revision may be outdated,
// or its owner may have undone a later change. The content alone cannot tell these apart.
type LastMatch struct {
	Policy statement.PolicyRef `json:"policy,omitzero"` // the revision that the file last matched
	// Kept is the hash of the text that an edit wrote to a file that had gone back. That text matches no revision.
	Kept statement.Hash `json:"kept,omitzero"`
}

func lastMatchPath(env *cli.Env, path string) (string, error) {
	path, _ = filepath.Abs(path) // fails only without a working directory
	path = cli.FollowLinks(path)
	return env.StatePath(fmt.Sprintf("policy-file-%.8x", sha256.Sum256([]byte(path))))
}

// Save ignores errors. Without a record, the file counts as outdated, and an edit says so before it is signed.
func (m LastMatch) Save(env *cli.Env, path string) {
	data, _ := json.Marshal(m)
	if record, err := lastMatchPath(env, path); err == nil {
		_ = atomicfile.WriteNoDirSync(record, data, 0o600)
	}
}

// LoadLastMatch sets s.matched and s.wentBack from the record of the file, if there is one.
func (s *Source) LoadLastMatch(env *cli.Env, chain policy.Chain) {
	var m LastMatch
	record, _ := lastMatchPath(env, s.Path)
	data, _ := os.ReadFile(record)
	if json.Unmarshal(data, &m) != nil || chain.Place(m.Policy) != policy.Known {
		return // there is no record, or its revision never took effect
	}

	s.matched = m.Policy
	if nearest, distance := nearestRevision(chain, s.Next(chain, 0)); distance == 0 {
		s.wentBack = nearest.Revision < m.Policy.Revision
	} else {
		s.wentBack = m.Kept == sha256.Sum256(s.Text)
	}
}

// SaveLastMatch records the revision that the file equals, unless it has matched a later one.
func (s Source) SaveLastMatch(c *cli.Connection) {
	chain := c.Chain()
	s.LoadLastMatch(c.Env, chain)
	if nearest, distance := nearestRevision(chain, s.Next(chain, 0)); distance == 0 && !s.wentBack {
		LastMatch{Policy: chain.Until(nearest.Revision).Ref()}.Save(c.Env, s.Path)
	}
}
