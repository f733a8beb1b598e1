package client

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
)

// removedFile has a line for each removal that this client has verified. Brokers forget a removal after a month, and
// hostsFile forgets it when another machine gets the name, but a pool's host can sign new enrolments indefinitely.
const removedFile = "hosts-removed"

// removals are signed removals, by the identity key of the machine.
type removals map[statement.Key]statement.Proof

// readRemovals reads removedFile. Deleting hostsFile makes the client forget these too.
func (c *Client) readRemovals() (removals, error) {
	all := removals{}
	var data []byte
	_, err := os.Stat(filepath.Join(c.config.Dir, hostsFile))
	if err == nil {
		data, err = os.ReadFile(filepath.Join(c.config.Dir, removedFile))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	for line := range bytes.Lines(data) {
		proof, _ := statement.ParseProof(bytes.TrimSpace(line)) // what does not parse does not verify
		if removal, err := hostverify.VerifyRemoval(c.chain, proof); err == nil {
			all[removal.Body().Identity] = proof
		}
	}
	return all, err
}

func (c *Client) writeRemovals(all removals) error {
	if _, err := os.Stat(filepath.Join(c.config.Dir, removedFile)); len(all) == 0 && err != nil {
		return nil
	}
	var lines []byte
	for _, identity := range slices.Sorted(maps.Keys(all)) {
		line, err := json.Marshal(all[identity])
		if err != nil {
			return err
		}
		lines = append(append(lines, line...), '\n')
	}
	return c.write(removedFile, lines)
}

// addRemoval verifies a removal that a broker shows. It applies it to the machine, if that is known, and remembers it.
func (c *Client) addRemoval(removed removals, known map[statement.HostName]Host, proof statement.Proof, listed uint64) {
	var named struct {
		Name     statement.HostName `json:"name"`
		Identity statement.Key      `json:"identity"`
	}
	_ = json.Unmarshal(proof.Payload, &named) // the payload has more members; one that does not parse names no host
	host, isKnown := known[named.Name]
	isThisMachine := isKnown && host.Enrolment.Identity == named.Identity
	if _, has := removed[named.Identity]; !has {
		signed, err := signedRemoval(c.chain, proof)
		if err == nil {
			err = c.checkNewStatement(signed, listed)
		}
		if err != nil {
			if isKnown && host.removal == nil && (isThisMachine || signed.key == "") {
				c.config.Warn("ignoring a removal of %s, reported by a broker: %s", named.Name, err)
			}
			return
		}
		removed[named.Identity] = proof
	}
	if isThisMachine {
		known[named.Name], _ = host.withRemoval(c.chain, removed[named.Identity]) // it was verified above
	}
}
