package hosts

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestBatchOfHostTokensSharesOneCopyOfPolicyHistory(t *testing.T) {
	d := brokertest.New(t, nil)
	d.GrowHistory()
	chain := d.Chain.Until(10) // about 2 MB
	file, err := client.FormatChainFile(chain.Export())
	if err != nil {
		t.Fatal(err)
	}
	joined, err := client.Join(client.Config{Dir: t.TempDir(), Person: "dave", Signer: d.Keys["dave"]}, file)
	if err != nil {
		t.Fatal(err)
	}
	c := &cli.Connection{Env: &cli.Env{Now: time.Now, Random: rand.Reader}, Client: joined}
	var bodies []statement.HostToken
	for i := range 60 {
		name := fmt.Sprint("h", i)
		bodies = append(bodies, statement.HostToken{Name: statement.HostName(name), Addresses: []string{name}})
	}
	before := liveHeap()
	files, err := signTokens(t.Context(), c, 3600, bodies...)
	if err != nil {
		t.Fatal(err)
	}
	if held := liveHeap() - before; held > 5*chain.Size() {
		t.Errorf("the tokens hold %d kB, for a history of %d kB", held>>10, chain.Size()>>10)
	}
	runtime.KeepAlive(files)
}
