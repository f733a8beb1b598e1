package statement

// Certificate asks brokers to certify one more key of the holder for a grant.
type Certificate struct {
	Head  `json:",embed"`
	Grant string `json:"grant"` // g-<stem>
	Key   Key    `json:"key"`
}

func (Certificate) kind() Kind { return KindCertificate }

func (c Certificate) check() error {
	return firstError(
		c.Head.check(KindCertificate, byPerson),
		checkID("grant", c.Grant, "g-"),
		checkParses("key", c.Key, ParseKey),
	)
}

func (c Certificate) clone() Body { return c }
