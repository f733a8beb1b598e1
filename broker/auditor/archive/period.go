package archive

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

const (
	format      = 1
	maxManifest = 64 << 10
)

// The archive's folders other than "tile", and the files that each period has in spanFolder.
const (
	manifestFolder = "period"
	spanFolder     = "span"

	snapshotFile = "carryover.gz"
	threadsFile  = "threads.json.gz"
	linksFile    = "links.json.gz"
	sumsFile     = "SHA256SUMS"
)

// Period is the manifest of one archived period. Its JSON is a released format.
type Period struct {
	Format     int            `json:"format"`
	Deployment statement.Hash `json:"deployment"`
	Number     int            `json:"number"`        // periods are numbered from 1
	First      uint64         `json:"first"`         // the index of the period's first event
	Lost       bool           `json:"lost,omitzero"` // a lost period has no bundles and no index

	statement.LogHead `json:",embed"` // the audit log's size and root at the end of the period

	Until      statement.Time   `json:"until"`      // the time of the last event
	Carryover  statement.Hash   `json:"carryover"`  // hash of the period's archive snapshot; an operator signs this hash
	Sums       statement.Hash   `json:"sums"`       // hash of the period's sumsFile
	Checkpoint string           `json:"checkpoint"` // the checkpoint's text, exactly as a broker signed it
	Proof      []statement.Hash `json:"proof"`      // consistency proof from LogHead to Checkpoint
}

// ManifestName returns the name of a period's manifest.
func ManifestName(number int) string { return fmt.Sprintf("%s/%06d.json", manifestFolder, number) }

// file returns the name of one of the period's files. It includes the range of events, because two racing writers may
// end the period at different events.
func (p Period) file(base string) string {
	return fmt.Sprintf("%s/%d-%d/%s", spanFolder, p.First, p.Size, base)
}

// derivedFiles returns the base names of the files that are computed from the period's events.
func (p Period) derivedFiles() []string {
	if p.Lost {
		return []string{snapshotFile}
	}
	return []string{snapshotFile, threadsFile, linksFile}
}

// auditLogFiles returns the paths of the period's event bundles, and of the hash tiles that became full during the
// period.
func (p Period) auditLogFiles() (paths []string) {
	for level := -1; p.Size>>(logtree.TileHeight*(level+1)) > 0; level++ {
		if level < 0 && p.Lost {
			continue
		}
		shift := logtree.TileHeight * (max(level, 0) + 1)
		for n := p.First >> shift; n < p.Size>>shift; n++ {
			paths = append(paths, logtree.TilePath(tlog.Tile{H: logtree.TileHeight, L: level, N: int64(n), W: logtree.Width}))
		}
	}
	return paths
}

// files returns the names of the period's files, in the order in which its SHA256SUMS lists them.
func (p Period) files() (names []string) {
	for _, path := range p.auditLogFiles() {
		names = append(names, storedName(path))
	}
	for _, base := range p.derivedFiles() {
		names = append(names, p.file(base))
	}
	return names
}

// storedName returns the name under which the archive stores a file of the audit log.
func storedName(path string) string {
	if isBundle, _ := tiles.CheckPath(path); isBundle {
		return path + tiles.GzipSuffix
	}
	return path
}

func (p Period) encode() ([]byte, error) {
	data, err := json.Marshal(p, jsontext.WithIndent("  "))
	return append(data, '\n'), err
}

// ErrForeign is the error for a manifest of another deployment.
var ErrForeign = errors.New("it belongs to another deployment")

// parsePeriod parses a manifest and verifies its LogHead. The other fields can only be verified by replaying the
// events.
func parsePeriod(data []byte, number int, chain policy.Chain) (p Period, err error) {
	var version struct {
		Format int `json:"format"`
	}
	if json.Unmarshal(data, &version) == nil && version.Format > format {
		return p, fmt.Errorf("it has format %d, but this program reads format %d: it was altered, or it requires a "+
			"newer pim-ssh",
			version.Format, format)
	}

	if err := statement.DecodeStrict(data, &p); err != nil {
		return p, fmt.Errorf("it was altered or truncated: %w", err)
	}
	again, err := p.encode()
	switch {
	case err != nil || !bytes.Equal(again, data) || p.Format != format || p.Number != number || p.First >= p.Size ||
		(p.Size-p.First > maxSpan && !p.Lost) || p.First%logtree.Width != 0 || p.Size%logtree.Width != 0:
		return p, fmt.Errorf("it was altered or truncated: it is not a valid manifest for period %d", number)
	case p.Deployment != chain.Deployment():
		return p, fmt.Errorf("%w, %s", ErrForeign, p.Deployment)
	}
	return p, p.checkProof(chain)
}

func (p Period) checkProof(chain policy.Chain) error {
	signed, err := verifylog.OpenCheckpoint(chain, []byte(p.Checkpoint))
	if err != nil {
		return fmt.Errorf("it was altered: %w", err)
	}

	var proof tlog.TreeProof
	for _, hash := range p.Proof {
		proof = append(proof, tlog.Hash(hash))
	}
	if p.Size > signed.Size || string(signed.Text) != p.Checkpoint ||
		tlog.CheckTree(proof, int64(signed.Size), tlog.Hash(signed.Root), int64(p.Size), tlog.Hash(p.Root)) != nil {
		return fmt.Errorf("it was altered: its root does not match the checkpoint of broker %s", signed.Broker)
	}
	return nil
}
