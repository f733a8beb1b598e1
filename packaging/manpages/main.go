// Command manpages writes the man pages from the Markdown in packaging/doc/reference. A file becomes a man page if its
// title has the form "# name(section)". The output depends only on those files and on the flags, never on the clock,
// so builds are reproducible. Read page.go first; roff.go adjusts what go-md2man writes.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

func main() {
	version := flag.String("version", "", "the release named in the footer")
	date := flag.Int64("date", 0, "the date in the footer, in seconds since 1970")
	flag.Parse()
	if flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: manpages -version VERSION -date SECONDS MARKDOWN-DIR OUTPUT-DIR")
		os.Exit(2)
	}
	if err := write(flag.Arg(0), flag.Arg(1), footer{*version, time.Unix(*date, 0)}); err != nil {
		fmt.Fprintln(os.Stderr, "manpages:", err)
		os.Exit(1)
	}
}

func write(from, to string, f footer) error {
	pages, err := readPages(os.DirFS(from))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	for _, p := range pages {
		if err := os.WriteFile(filepath.Join(to, p.name+"."+p.section), p.roff(f), 0o644); err != nil {
			return err
		}
	}
	return nil
}
