package web

import "slices"

// views returns every view, those with a tab in the order of the navigation. The first that a person may see is where
// they start.
func (s *server) views() []view {
	return slices.Concat([]view{
		{path: "inbox", tab: "Inbox", read: readInbox},
	}, s.audit.views())
}
