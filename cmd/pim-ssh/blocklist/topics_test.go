package blocklist

import (
	"fmt"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Join reuses the revisions that this process loaded last, with their topics, so this test must not run in parallel.
func TestFormerUsersSubjectIsFoundEvenInPrunedPolicyHistory(t *testing.T) {
	d := brokertest.New(t, brokertest.NewProvider(t, "corp").AddTo)
	topictest.Compare(d, func(c policy.Chain) any {
		if _, err := policy.Load(policy.Save(c)); err != nil {
			t.Fatal(err)
		}
		file, err := client.FormatChainFile(c.Proofs())
		if err != nil {
			t.Fatal(err)
		}
		joined, err := client.Join(client.Config{Dir: t.TempDir(), Person: "dave", Now: time.Now, Warn: t.Logf}, file)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(Change{}.subjectsToBlock(t.Context(), &cli.Connection{Client: joined}, "mallory", "id-mallory"))
	}, func(doc *policy.Document) { delete(doc.People, "mallory") })
}

func TestRemovedUserIsFoundEvenInPrunedPolicyHistory(t *testing.T) {
	d := brokertest.New(t, brokertest.NewProvider(t, "corp").AddTo)
	topictest.Compare(d, func(c policy.Chain) any { return FindLeaver(c, c.Current(), "mallory") },
		func(doc *policy.Document) { delete(doc.People, "mallory") })
}
