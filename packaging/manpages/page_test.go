package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestReleasedManPagesKeepTheirNamesAndSections(t *testing.T) {
	dir := t.TempDir()
	if err := write("../doc/reference", dir, footer{}); err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields(`pim-ssh.1 broker.yaml.5 host.yaml.5 policy.yaml.5 pim-ssh-alerts.7
		pim-ssh-breakglass.7 pim-ssh-entra.7 pim-brokerd.8 pim-hostd.8 pim-keyfetch.8 pim-record.8 pim-ssh-page.8
		pim-uplink.8`) {
		roff, err := os.ReadFile(dir + "/" + name)
		if err != nil {
			t.Error(err)
		}
		// Markdown that is still there was not understood by go-md2man's parser, which is not the one that GitHub uses.
		if left := regexp.MustCompile("(?m)^.*(`|<!--|\\]\\([\\w./#-]+\\)|^#+ |^\\|).*$").Find(roff); left != nil {
			t.Errorf("%s contains Markdown: %s", name, left)
		}
		part := map[string]string{"pim-hostd.8": ".SH FINDINGS\n", "pim-ssh-alerts.7": ".SH ALERTS\n.*\n.SH METRICS\n"}[name]
		if !regexp.MustCompile("(?s)" + part).Match(roff) {
			t.Errorf("%s does not contain %q", name, part)
		}
	}
}

func TestMarkdownIsConvertedToRoffManPage(t *testing.T) {
	pages, err := readPages(fstest.MapFS{
		"README.md": {Data: []byte("# Index\n")},
		"part.md":   {Data: []byte("# Part\n\n## Group\n\n### an_id\n\n```sh\n# comment\n.dot '~' \\n --flag\n```\n")},
		"tool.md": {Data: []byte(`# tool(8)

tool - do things

## Exit codes

<!-- man: skip -->
Only for browsers.
<!-- man: end -->

See [other(5)](other.md#x), [above](#exit-codes) and [the guide](../use/a-b.md#c) for ` + "`--flag`" + `…

| Code | Meaning |
|---|---|
| 0 | Success. |

<!-- man: include part.md -->
`)},
	})
	if err != nil || len(pages) != 1 {
		t.Fatalf("got %d pages: %v", len(pages), err)
	}
	want := `'\" t
.TH TOOL 8 1970-01-01 "pim-ssh 1.2.3"
.nr HY 0
.nh
.ds AD l
.ad l
.SH NAME
tool \- do things
.SH EXIT CODES
See \fBother(5)\fR, \fBabove\fR and \&the guide (\fI/usr/share/doc/pim\-ssh/packaging/doc/use/a\-b.md\fR) for \fB\-\-flag\fR\[u2026]
.PP
.TS
l lx.
\fBCode\fP	\fBMeaning\fR
0	T{
Success.
T}
.TE
.SH PART
.SS Group
\fBan_id\fR
.br
.RS 4
.EX
\&# comment
\&.dot \(aq\(ti\(aq \en \-\-flag
.EE
.RE
`
	// The date must not depend on the builder's time zone.
	date := time.Unix(0, 0).In(time.FixedZone("west", -3600))
	if diff := cmp.Diff(want, string(pages[0].roff(footer{"1.2.3", date}))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestMalformedManPageSourcesAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"# a(1)\n\nNo NAME line.\n\n":                        `"a - summary"`,
		"# a(1)\n\na - two\nlines\n\n":                       `"a - summary"`,
		"# b(1)\n\nb - text\n\n":                             "the file must be b.md",
		"# a(1)\n\na - text\n\n<!-- man: include x.md -->\n": "x.md",
	} {
		if _, err := readPages(fstest.MapFS{"a.md": {Data: []byte(text)}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
