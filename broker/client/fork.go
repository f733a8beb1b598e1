package client

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// forkFile, in Config.Dir, holds two different revisions with the same number, both signed by the stewards. Until a
// later revision settles which is valid, the client signs nothing that leads to access. It can still read, and end
// access.
const forkFile = "fork"

// keepFork saves both revisions of a fork as evidence.
func (c *Client) keepFork(fork *policy.Fork) error {
	evidence, err := FormatChainFile([]statement.Proof{fork.Known, fork.Other})
	if err != nil {
		return err
	}
	return c.write(forkFile, evidence)
}

// forkHint says how a computer leaves its branch. The client never switches by itself, because a thief may have signed
// either branch.
func (c *Client) forkHint() string {
	return "show this to the stewards; if they keep the other branch, run: rm -f " + filepath.Join(c.config.Dir, chainFile) +
		" " + filepath.Join(c.config.Dir, forkFile) + ", then pim-ssh login CHAINFILE --no-sso with their signed policy file"
}

func (c *Client) warnOfFork(fork *policy.Fork) {
	c.config.Warn("policy revision %d: %v; %s", fork.Revision, fork, c.forkHint())
}

// warnIfForked warns and returns true if the brokers are on another branch, which explains why a call has just failed.
// That call has created the connection.
func (c *Client) warnIfForked(ctx context.Context) bool {
	fork := c.unsignedReads.FindFork(ctx, c.chain)
	if fork != nil {
		c.warnOfFork(fork)
	}
	return fork != nil
}

// isForked reports whether the newest revision is disputed. An unreadable forkFile is treated as a fork.
func (c *Client) isForked() bool {
	data, err := os.ReadFile(filepath.Join(c.config.Dir, forkFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	proofs, err := ParseChainFile(data)
	if err != nil {
		return true
	}
	doc, err := policy.Parse(proofs[0].Payload)
	return err != nil || doc.Revision >= c.chain.Ref().Revision
}

// undisputed returns the newest policy revision, unless two different revisions with its number were signed (a fork).
// In that case it returns the previous revision, which every broker knows.
func (c *Client) undisputed() statement.PolicyRef {
	if newest := c.chain.Ref().Revision; newest > 1 && c.isForked() {
		return c.chain.Until(newest - 1).Ref()
	}
	return c.chain.Ref()
}

// checkNotDisputed refuses to sign a message that could lead to access while the policy is forked.
func (c *Client) checkNotDisputed(body statement.Body) error {
	switch body := body.(type) {
	case statement.End, statement.Review, statement.Removal, statement.Block, statement.Session,
		statement.Acknowledgement, statement.Attestation, statement.NotifyTest, statement.Drill, statement.SubjectBlock,
		statement.Archive:
		return nil
	case statement.Decision:
		if body.Verdict == statement.Deny {
			return nil
		}
	}

	if !c.isForked() {
		return nil
	}
	return broker.Refusef(broker.Denied, c.forkHint(),
		"the policy forked at revision %d: this program will not sign anything that gives access until the stewards "+
			"publish the next revision; the evidence is in %s",
		c.chain.Ref().Revision, filepath.Join(c.config.Dir, forkFile))
}
