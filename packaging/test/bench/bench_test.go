package main

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestBenchmarkCheckFailsOnARegressionButNotOnASlowerMachine(t *testing.T) {
	rows, err := parseRows("pkg\nrate | A/1 | per-s | raft-per-s | 0.3x | 1.4\nsyncs | A/1 | flushes | | 18 | 1.1")
	if err != nil {
		t.Fatal(err)
	}
	resultsOf := func(metrics string) results {
		s := parseSamples("BenchmarkA/1-2 \t1\t"+metrics+"\nBenchmarkA/1#01-2 1 "+metrics+"\nPASS\n", 2)
		return results{Figures: map[string]figure{"rate": s.figureOf(rows[0]), "syncs": s.figureOf(rows[1])}}
	}
	kept := resultsOf("100 per-s 800 raft-per-s 17 flushes")
	for metrics, want := range map[string]string{
		"10 per-s 80 raft-per-s 17 flushes":    "missed reached", // a slower machine
		"400 per-s 800 raft-per-s 2 flushes":   "reached reached",
		"200 per-s 3000 raft-per-s 17 flushes": "FAILS missed reached", // a faster one hides nothing
		"100 per-s 800 raft-per-s 21 flushes":  "missed FAILS missed",
		"100 per-s 0 flushes":                  "FAILS missed FAILS missed",
	} {
		text := page(rows, resultsOf(metrics), kept)
		if got := regexp.MustCompile("FAILS|missed|reached").FindAllString(text, -1); strings.Join(got, " ") != want {
			t.Errorf("%s: want %s in\n%s", metrics, want, text)
		}
	}
}

func TestEveryBenchmarkTableRowHasBenchmarkGoalAndSavedResult(t *testing.T) {
	rows, rowsErr := pickRows(".")
	kept, err := readResults("kept.json")
	if err := cmp.Or(rowsErr, err); err != nil || len(rows) != len(kept.Figures) {
		t.Fatalf("%d rows, %d kept figures, %v", len(rows), len(kept.Figures), err)
	}
	for _, r := range rows {
		files, _ := filepath.Glob("../../../" + r.pkg + "/*_test.go")
		if kept.Figures[r.name].Metric != r.metric || !slices.ContainsFunc(files, func(path string) bool {
			code, _ := os.ReadFile(path)
			return strings.Contains(string(code), "func Benchmark"+r.function()+"(")
		}) {
			t.Errorf("%s: no kept figure, or no benchmark", r.name)
		}
		if r.goal == 0 || (r.goalIsRatio && (r.floor == "" || r.tolerance == 0)) {
			t.Errorf("%s: no goal, or a ratio as its goal without a floor and a tolerance", r.name)
		}
	}
}

var update = flag.Bool("update", false, "rewrite the manual's table from kept.json")

func TestManualMatchesSavedBenchmarkResults(t *testing.T) {
	const path = "../../../" + manualFile
	rows, rowsErr := pickRows(".")
	kept, keptErr := readResults("kept.json")
	if keptErr == nil && *update {
		keptErr = updateManual(path, kept)
	}
	text, err := os.ReadFile(path)
	if err := cmp.Or(rowsErr, keptErr, err); err != nil {
		t.Fatal(err)
	}
	if string(generatedPart.Find(text)) != manualTable(rows, kept) {
		t.Errorf("%s differs from kept.json: run go test ./packaging/test/bench -update", manualFile)
	}
}
