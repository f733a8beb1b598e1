//go:build root && slow

package company

import (
	"regexp"
	"slices"

	"pim-ssh/broker"
)

var originComment = regexp.MustCompile(`(?m)^# pim-ssh: based on revision .*\n`)

// keepCopy remembers policy.yaml as it is now, like a checkout that nobody updates.
func (c *company) keepCopy() {
	if text := c.read("policy.yaml"); !slices.Contains(c.copies, text) {
		c.copies = append(c.copies, text)
	}
}

// publishStaleFiles has a script try to publish each old copy of policy.yaml that differs from the policy in force. Half
// of the copies lose the comment that names their revision, as if a program had generated them.
func (c *company) publishStaleFiles() {
	steward := c.otherSteward("")
	for _, text := range c.copies {
		kind := "a stale file"
		if c.choices.IntN(2) == 0 {
			kind = "a stale file without a revision"
			text = originComment.ReplaceAllString(text, "")
		}
		c.write("stale.yaml", text)
		if steward.try("policy status stale.yaml").code == 0 {
			continue
		}
		o := steward.try("policy %s stale.yaml", anyOf(c, "propose", "sign"))
		if o.code != broker.Conflict.ExitCode() {
			c.fail(kind+" is not refused", o)
		}
		c.markReached(kind + " is refused")
	}
	c.copies = nil
	c.checkPolicy()
}

// dropFromFile removes a user from policy.yaml and publishes the whole file. Nobody blocks the user first.
func (c *company) dropFromFile(steward *computer, user string) {
	c.markReached("a user is dropped from the file")
	before := c.now()
	steward.do("user remove %s --propose=false", user)
	c.revise(steward, "policy propose")
	c.history.blocks = append(c.history.blocks, realBlock{at: period{before, c.now()}})
}
