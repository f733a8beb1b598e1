package client

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
)

// chainFile, in Config.Dir, is the signed policy file. If it is missing, the user has not joined a deployment. The
// client stops updating it once the policy history is long (Chain.IsLong). Older releases know only this file, so they
// then fetch the later revisions from the brokers.
const chainFile = "chain"

// verifiedFiles names two identical files that hold the whole verified policy history. The second file is a spare, so
// that one corrupt file never takes the client back to an older revision. Each file starts with the size and
// modification time of chainFile, to detect changes to that file.
var verifiedFiles = []string{"chain.verified", "chain.verified.copy"}

// outdatedFile is a marker file. Its existence means that only the verifiedFiles have the newest revisions. If those
// files are lost, the client must then not fall back to the older history in chainFile.
//
// The marker is written after the verifiedFiles, and read before them. In any other order, a reader could find the
// marker without those files, during a save or after a failed save. It would wrongly conclude that they were lost.
const outdatedFile = "chain.outdated"

// chainStamp returns a line with the size and modification time of chainFile, to detect changes to it.
func chainStamp(dir string) ([]byte, error) {
	info, err := os.Stat(filepath.Join(dir, chainFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotJoined
	}
	if err != nil {
		return nil, err
	}
	return fmt.Appendln(nil, info.Size(), info.ModTime().UnixNano()), nil
}

// saved is the result of readSaved: the policy history from the client's directory, and the condition of its files.
type saved struct {
	chain       policy.Chain
	needsRepair bool
	hasFile     bool // chainFile is intact
}

// readSaved loads the policy history from a directory. It verifies only revisions that no earlier command has verified.
func readSaved(dir string) (saved, error) {
	stamp, err := chainStamp(dir)
	if err != nil {
		return saved{}, err
	}

	outdated, errOutdated := os.ReadFile(filepath.Join(dir, outdatedFile))
	// If the marker file has content, the verifiedFiles must have been saved at some point. An empty marker proves
	// nothing, because release 0.5.0 wrote it even if saving those files had failed.
	wasSaved := len(outdated) > 0
	var verified policy.Chain
	for i, name := range verifiedFiles {
		data, _ := os.ReadFile(filepath.Join(dir, name)) // an unreadable file fails in policy.Load below
		wasSaved = wasSaved || len(data) > 0
		_, history, _ := bytes.Cut(data, []byte("\n"))
		if verified, err = policy.Load(history); err != nil {
			continue
		}
		if bytes.HasPrefix(data, stamp) {
			spare, err := os.Stat(filepath.Join(dir, verifiedFiles[1]))
			hasBoth := i == 0 && err == nil && spare.Size() == int64(len(data))
			return saved{chain: verified, needsRepair: !hasBoth, hasFile: true}, nil
		}
		break
	}

	// No verified file matches chainFile, so verify chainFile itself.
	var inFile policy.Chain
	path := filepath.Join(dir, chainFile)
	data, err := os.ReadFile(path)
	if err == nil {
		inFile, err = ReadChain(data)
	}

	switch {
	case errOutdated == nil && wasSaved && verified.Ref().Revision == 0:
		err = errors.New("its newest revisions are lost")
	case err == nil && verified.Place(inFile.Ref()) != policy.Known:
		return saved{chain: inFile, needsRepair: true, hasFile: true}, nil
	case verified.Ref().Revision > 0:
		return saved{chain: verified, needsRepair: true, hasFile: err == nil}, nil
	}
	return saved{}, broker.Refusef(broker.Invalid, "mv "+path+" "+path+".old, then "+joinHint,
		"the policy history saved in %s is damaged: %w", dir, err)
}

// Pin saves the client's policy history in Config.Dir. It does nothing if another process has already saved a longer
// history there.
func (c *Client) Pin() error {
	unlock := c.lock()
	defer unlock()

	old, _ := readSaved(c.config.Dir) // an unreadable history is treated as empty
	if old.chain.Deployment() == c.chain.Deployment() && c.chain.Place(old.chain.Ref()) == policy.Ahead {
		return nil
	}

	keepsFile := c.chain.IsLong() && old.hasFile && c.chain.Place(old.chain.Ref()) == policy.Known
	if !keepsFile {
		if err := c.writeChainFile(); err != nil {
			return err
		}
	}

	stamp, err := chainStamp(c.config.Dir)
	if err != nil {
		return err
	}
	data := append(stamp, policy.Save(c.chain)...)
	// Write the copy first, so that it is never older than the main file.
	err = errors.Join(c.write(verifiedFiles[1], data), c.write(verifiedFiles[0], data))
	if err == nil && keepsFile && c.chain.Ref() != old.chain.Ref() {
		return c.write(outdatedFile, []byte("outdated\n"))
	}
	return err
}

func (c *Client) writeChainFile() error {
	data, err := FormatChainFile(c.chain.Export())
	if err != nil {
		return err
	}
	if err := c.write(chainFile, data); err != nil {
		return err
	}
	return atomicfile.RemoveNoSync(filepath.Join(c.config.Dir, outdatedFile))
}
