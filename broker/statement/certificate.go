package statement

// Certificate is the message with which a grant's holder adds a key to the grant. It is not an SSH certificate: it
// allows brokers to issue one for that key.
type Certificate struct {
	Head  `json:",embed"`
	Grant string `json:"grant"` // the full grant ID, starting with "g-"
	Key   Key    `json:"key"`
}

func (Certificate) kind() Kind { return KindCertificate }

func (c Certificate) check() error {
	return firstError(
		c.Head.check(KindCertificate, byPerson),
		checkID("grant", c.Grant, "g-"),
		checkParses("key", c.Key, ForOpenSSH.Parse),
	)
}

func (c Certificate) clone() Body { return c }
