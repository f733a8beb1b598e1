package policy

import "pim-ssh/broker/statement"

// Document.Name and Role.Description are only displayed: no decision about access reads them. They can contain
// bidirectional marks, so programs escape them as they do a request's reason.

// descriptionsVersion is the format version that added Document.Name and Role.Description.
const descriptionsVersion = 6

// Limits in bytes.
const (
	maxDeploymentName = 60
	maxDescription    = 200
)

func (c *checker) checkDeploymentName() {
	if c.doc.Name != "" {
		c.checkVersion(at("name"), descriptionsVersion)
		c.checkText(at("name"), c.doc.Name, maxDeploymentName)
	}
}

// checkText checks one line of free text.
func (c *checker) checkText(path []string, text string, limit int) {
	if len(text) > limit {
		c.report(path, "is %d bytes long: shorten it to at most %d", len(text), limit)
	} else if err := statement.CheckText(text, limit); err != nil {
		c.report(path, "%v", err)
	}
}
