package web

import "slices"

// views returns every view, those with a tab in the order of the navigation. The first that a person may see is where
// they start.
func (s *server) views() []view {
	return slices.Concat([]view{
		{path: "inbox", tab: "Inbox", refusal: notApprover, read: readInbox},
		{path: "access", tab: "Access", read: readAccess},
		{path: "ask", tab: "Request", refusal: notAsker, read: readAsk},
		{path: "reviews", tab: "Reviews", refusal: notReviewer, read: readReviews},
		{path: "alerts", tab: "Alerts", refusal: notForAlerts, read: readAlerts},
		{path: "hosts", tab: "Hosts", read: readHosts},
		{path: "request", read: readRequest},
		{path: "review", under: "reviews", refusal: notReviewer, read: readReview},
		{path: "host", under: "hosts", read: readHost},
	}, s.audit.views())
}

// forms returns everything that can be signed here.
func (s *server) forms() []form {
	return []form{
		{path: "decide", view: "request", key: "id", do: decide},
		{path: "end", view: "request", key: "id", do: end},
		{path: "ask", view: "ask", key: "role", do: s.ask},
		{path: "review", view: "review", key: "id", do: review},
		{path: "acknowledge", view: "alerts", do: acknowledge},
	}
}
