package requestflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/userview"
)

// taskJSON is what `inbox -o json` prints for a task. Its field names differ from those of all other inbox items, so
// that a script cannot mistake a task for a request or review.
type taskJSON struct {
	Task    string `json:"task"`
	About   string `json:"about"`
	Command string `json:"command"`
}

// item converts the task to an inbox item. The occasion argument, such as a due date, becomes part of the item's key.
// "inbox --watch" prints each key only once, so without it, a task that comes up again later would not be printed
// again.
func (t taskJSON) item(occasion any, text string) InboxItem {
	return InboxItem{Key: fmt.Sprint(t, occasion), json: t, Task: text, Next: t.Command}
}

// accessReviewItems returns a task for each open access review in which the user should decide who stays eligible for a
// role. A steward also gets a task if a review has decided to remove a user whom the policy still lists as eligible.
func accessReviewItems(ctx context.Context, c *cli.Connection) (items []InboxItem, _ error) {
	doc := c.Policy()
	isSteward := doc.Steward(c.Person())
	for _, role := range lists.SortedKeys(doc.Roles) {
		isReviewer := doc.ReviewsEligibility(c.Person(), role)
		if doc.Roles[role].Review == nil || (!isReviewer && !isSteward) {
			continue
		}
		all, err := userview.ReadEligibility(ctx, c, role)
		if err != nil {
			return items, err
		}

		name := string(role)
		open := slices.IndexFunc(all, func(e alert.Eligibility) bool { return e.Outcome == alert.Open && e.Person != c.Person() })
		if isReviewer && open >= 0 {
			task := taskJSON{"access_review", name, "pim-ssh access eligibility list " + name}
			items = append(items, task.item(all[open].Due, "the eligibility review of "+name+" is open"))
		}

		removed := slices.IndexFunc(all, func(e alert.Eligibility) bool { return e.Outcome == alert.Remove && len(e.SSOGroups) == 0 })
		if isSteward && removed >= 0 {
			task := taskJSON{"prune", name, "pim-ssh policy prune"}
			items = append(items, task.item(all[removed].Person, "the eligibility review of "+name+" removed users who are still in the policy"))
		}
	}
	return items, nil
}

// blockedKeyItems returns the blocked keys that the policy still lists.
func blockedKeyItems(ctx context.Context, c *cli.Connection) (items []InboxItem, _ error) {
	blocked, err := blocklist.BlockedKeys(ctx, c)
	var keys []statement.Key
	for _, b := range blocked {
		keys = append(keys, b.Key)
	}
	for _, b := range blocked {
		if c.Policy().HoldsKeyOrPasskey(b.Of, b.Key) {
			hasOthers := len(lists.Without(c.Policy().People[b.Of].Keys, keys...)) > 0
			task := taskJSON{"replace_key", string(b.Of), blocklist.ReplaceKeyCommand(b.Of, b.Key, hasOthers)}
			items = append(items, task.item(b.At, fmt.Sprintf("%s blocked a key of %s: %q%s", b.By, b.Of, b.Why, cli.Unverified)))
		}
	}

	// Drop duplicate tasks. Several blocked keys of one user can produce the same task, because one command replaces
	// them all.
	slices.SortFunc(items, func(a, b InboxItem) int { return cmp.Compare(a.Key, b.Key) })
	return slices.CompactFunc(items, func(a, b InboxItem) bool { return a.Key == b.Key }), err
}
