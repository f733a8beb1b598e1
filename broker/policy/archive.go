package policy

import (
	"regexp"
	"sync"

	"pim-ssh/broker/statement"
)

// Archive says where old parts of the audit log are stored. If a policy has no Archive, brokers delete no events.
type Archive struct {
	// At is an absolute path or s3://BUCKET/PREFIX, as seen by auditors and operators. Brokers never access it.
	At string `json:"at"`
	// Keep is the minimum time for which brokers keep an event, even if an operator has archived it.
	Keep statement.Seconds `json:"keep"`
}

var archiveForm = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(/|s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/|$))`)
})

func (c *checker) checkArchive() {
	a := c.doc.Archive
	path := at("archive")
	if a == nil {
		return
	}
	c.checkVersion(path, 5)
	if !archiveForm().MatchString(a.At) || statement.CheckText(a.At, 500) != nil {
		c.report(below(path, "at"), "must be an absolute path, or s3://BUCKET/PREFIX")
	}
	if a.Keep < 1 || a.Keep > MaxKeep {
		c.report(below(path, "keep"), "must be between 1s and 3660d")
	}
}
