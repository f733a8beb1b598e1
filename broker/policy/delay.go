package policy

// delayVersion is the version of documents that added Stewards.Delay.
const delayVersion = 6

func (c *checker) checkDelay() {
	delay, path := c.doc.Stewards.Delay, at("stewards", "delay")
	if delay == 0 {
		return
	}
	c.checkVersion(path, delayVersion)
	c.checkDuration(path, delay)
	if c.doc.Breakglass == nil {
		c.report(path, "requires breakglass: without custodians, one steward's stolen key could stop every revision, "+
			"including the one that removes it")
	}
}
