package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"os"
)

// A result is the saved outcome of testing a mutant. Key contains a hash of the mutated function's text, rather than a
// file name or line number, so the result stays valid until that function changes.
type result struct {
	Key               string
	KillerDir, Killer string            // the test that failed, if any
	Reached           bool              // whether any test reaches the mutant
	Passed            map[string]string // the packages whose tests were tried, each with a hash of its test files
}

// results is a file with one result per line. If several lines have the same key, the last wins.
type results struct {
	file  *os.File
	byKey map[string]result // the results of earlier runs; this run does not update the map
}

func openResults(path string) (*results, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(file)
	r := &results{file, map[string]result{}}
	for line := range bytes.Lines(data) {
		var known result
		if json.Unmarshal(line, &known) == nil { // an interrupted run may have left half a line
			r.byKey[known.Key] = known
		}
	}
	return r, err
}

func (r *results) add(known result) error { return json.NewEncoder(r.file).Encode(known) }

func hashOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}
