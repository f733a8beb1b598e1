//go:build opensearch

package main

import (
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// openSearch is an OpenSearch server on loopback that needs no password. packaging/doc/dev/testing.md says how to run one.
type openSearch struct {
	*testCluster
	url string
}

func (o openSearch) call(method, path, body string) []byte {
	request, err := http.NewRequest(method, o.url+path, strings.NewReader(body))
	o.must(err)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	o.must(err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	o.must(err)
	if response.StatusCode/100 != 2 && response.StatusCode != http.StatusNotFound {
		o.t.Fatalf("OpenSearch refused %s %s: %s", method, path, answer)
	}
	return answer
}

// search returns the ids of the rows that match a query, sorted.
func (o openSearch) search(index, query string) (ids []string) {
	o.call("POST", "/"+index+"/_refresh", "")
	var found struct {
		Hits struct {
			Hits []struct {
				ID string `json:"_id"`
			} `json:"hits"`
		} `json:"hits"`
	}
	o.must(json.Unmarshal(o.call("POST", "/"+index+"/_search",
		fmt.Sprintf(`{"size":10000,"query":{"query_string":{"query":%q}}}`, query)), &found))
	for _, hit := range found.Hits.Hits {
		_, id, _ := strings.Cut(hit.ID, "-")
		ids = append(ids, id)
	}
	return slices.Sorted(slices.Values(ids))
}

func TestSIEMExportDeliversEachEventOnceToOpenSearch(t *testing.T) {
	url := os.Getenv("OPENSEARCH_URL")
	if url == "" {
		t.Fatal("set OPENSEARCH_URL, such as http://127.0.0.1:9200")
	}
	r := newTestCluster(t)
	o := openSearch{r, url}
	name := fmt.Sprint("pim-test-", time.Now().Unix())
	rows := name + "-rows"
	stream := name + "-ocsf"
	strict := name + "-strict"
	o.call("PUT", "/_index_template/"+stream, `{"index_patterns":["`+stream+`"],"data_stream":{}}`)
	o.call("PUT", "/"+strict, `{"mappings":{"properties":{"ticket":{"type":"long"}}}}`)
	t.Cleanup(func() {
		for _, path := range []string{rows, strict, "_data_stream/" + stream, "_index_template/" + stream} {
			o.call("DELETE", "/"+path, "")
		}
	})
	r.configure(fmt.Sprintf(`feed:
  - {name: rows, receiver: opensearch, url: "%s/%s"}
  - {name: ocsf, receiver: opensearch, url: "%[1]s/%[3]s", format: ocsf}
  - {name: strict, receiver: opensearch, url: "%[1]s/%[4]s"}
  - {name: wrong, receiver: opensearch, url: "%[1]s/UPPER"}
`, url, rows, stream, strict))

	first := len(r.log(""))
	file := func(person statement.Person, p statement.Proof) string {
		filed, err := r.submit(r.as(person), p)
		r.must(err)
		return string(filed.Request)
	}
	_, identity := brokertest.PrivateKey(t)
	file("dave", r.deployment.Enrolment("web9", "web", identity))
	for i, ticket := range []string{"2026-12-01", "INC-42"} { // the first must not make the field a date
		request := file("alice", r.deployment.SignRequest("alice", "web-deploy", "web9", 600, r.deployment.Keys["alice"],
			func(q *statement.Request) { q.Ticket = ticket }))
		file("dave", r.signReport("web9", identity, uint64(i+1), statement.Report{What: statement.CommandRan,
			Grant: "g-" + request[2:], Account: "root", Command: "/usr/bin/shred"}))
	}
	for i := range 100 {
		asked := r.newRequest("alice")
		file("alice", asked)
		file("alice", r.returnOf("alice", asked))
		if i == 50 {
			leader := r.leader()
			r.kill(leader)
			r.leader()
			r.start(leader)
		}
	}
	want := slices.Sorted(slices.Values(r.idsSince(first)))
	hasAll := func() bool {
		return slices.Equal(o.search(rows, fmt.Sprint("index:>=", first)), want) &&
			slices.Equal(o.search(stream, fmt.Sprint("unmapped.index:>=", first)), want) &&
			len(o.search(strict, fmt.Sprint("index:>=", first))) == len(want)
	}
	r.waitFor("each row once in each index", hasAll)
	for query, index := range map[string]string{"person:alice AND command.keyword:*shred AND @timestamp:>now-1h": rows,
		"class_uid:1007 AND actor.user.name:alice": stream, "kind:RowRejected": strict} {
		if got := o.search(index, query); len(got) != 2 {
			t.Errorf("%s: %v", query, got)
		}
	}
	said := r.joinedUser("frank").mustRun(0, "alerts", "notify", "status")
	t.Logf("%d events and alerts\n%s", len(want), said)
	for _, pattern := range []string{`rows +\d+ +0`, `ocsf +\d+ +0`, `strict +\d+ +2`, `wrong +0 +0 .*must be lowercase`,
		`strict .*failed to parse field \[ticket\]`} {
		if !regexp.MustCompile(pattern).MatchString(said) {
			t.Errorf("want %s", pattern)
		}
	}

	// With their cursors at the start, brokers send every row again.
	for name := range r.brokers {
		r.kill(name)
	}
	for _, b := range r.brokers {
		r.must(os.WriteFile(filepath.Join(b.dir, cursorsFile), []byte(`{"rows":{"since":"2020-01-01T00:00:00Z"}}`), 0o600))
	}
	r.startAll()
	r.waitFor("the second delivery", func() bool {
		all, _ := r.as("frank").Deliveries(t.Context())
		return all["rows"].Sent >= uint64(first+len(want)) && all["rows"].Lost == 0 && hasAll()
	})
}
