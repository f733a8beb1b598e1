package policy

import (
	"regexp"
	"sync"

	"pim-ssh/broker/statement"
)

// Archive says where closed periods of the record are kept. Without it brokers drop nothing.
type Archive struct {
	// At is an absolute path or s3://BUCKET/PREFIX, as auditors and operators reach it. Brokers never do.
	At string `json:"at"`
	// Keep is how long brokers keep an event at least, whatever an operator says.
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
